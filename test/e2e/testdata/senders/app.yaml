app: shop
edition: 2
events:
  payment:
    fields:
      id: {type: string, from: [data.object.id, NotificationRequestItem.pspReference, data.id, id]}
      user: {type: string, from: [data.object.customer, NotificationRequestItem.merchantReference, data.user, email]}
      cents: {type: int, from: [data.object.amount, NotificationRequestItem.amount.value, data.cents, cents]}
    id: id
  order:
    fields: {user: {type: string, from: email}, lines: {type: [{sku: string}], from: line_items}}
    store: declared
  view: {fields: {user: {type: string, from: userId}}}
entities:
  user:
    key: user
    features: {payments: {count: payment}, cents: {sum: payment.cents}, orders: {count: order}, views: {count: view}}
sources:
  stripe: {verify: stripe, events: {charge.succeeded: payment}}
  adyen: {verify: adyen, events: {AUTHORISATION: payment}}
  platform: {verify: adyen_platform, events: {balancePlatform.transfer.created: payment}}
  shopify: {verify: shopify, events: {orders/create: order}}
  standard: {verify: standard, events: {invoice.paid: payment}}
  site: {each: batch, by: event, id: messageId, events: {Product Viewed: view}}
