// Finds the amount and currency of a type of event. Mirrors grains/app/plan/amount.go.
import type { Field, Spec } from '../../lib/apps';
import { inMinorUnits } from '../../lib/format';

export interface Amount {
  /** A field or derived value. */
  name: string;
  /** Unset if all amounts have one currency. */
  currencyField?: string;
  /** The currency in the name, or ''. */
  fixedCurrency: string;
  /** The provider whose minor units it has. */
  provider?: string;
}

/** The codes of ISO 4217, without those that are also words. */
const codes = `
AED AFN AMD ANG AOA ARS AUD AWG AZN BBD BDT BGN BHD BIF BMD BND BOV BRL BSD BTN BWP BYN BZD CAD CDF CHF CHW CLF CLP
CNY COP COU CRC CUC CVE CZK DJF DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GHS GIP GMD GNF GTQ GYD HKD HNL HRK HTG HUF
IDR ILS INR IQD IRR ISK JMD JOD JPY KES KGS KHR KMF KPW KRW KWD KYD KZT LAK LBP LKR LRD LSL LYD MDL MGA MKD MMK MNT
MRU MUR MVR MWK MXN MXV MYR MZN NAD NGN NIO NOK NPR NZD OMR PAB PGK PHP PKR PLN PYG QAR RON RSD RUB RWF SAR SBD SCR
SDG SEK SGD SHP SLE SLL SRD SSP STN SVC SYP SZL THB TJS TMT TND TTD TWD TZS UAH UGX USD USN UYI UYU UYW UZS VED VES
VND VUV WST XAF XAG XAU XBA XBB XBC XBD XCD XDR XOF XPD XPF XPT XSU XUA YER ZAR ZMW ZWG ZWL`.split(/\s/);

const amountNames = /^((tx|transaction)?amount|amt|amount(cents|minor)|cents|price|total)$/i;
const currencyNames = /^((tx|transaction)?currency|currencycode|ccy)$/i;

export function currencyInName(name: string): string {
  const words = name.match(/[A-Z\d]+[a-z\d]*|[a-z\d]+/g) ?? [];
  return words.map((word) => word.toUpperCase()).findLast((word) => codes.includes(word)) ?? '';
}

/** Returns the names that a derived value reads, also through other derived values. */
function inputsOf({ derived = [] }: Spec, name: string): Set<string> {
  const names = new Set([name]);
  for (const next of names) {
    const expression = derived.find((d) => d.name === next)?.expression ?? '';
    // Strings and members keep their punctuation, so they equal no name.
    const tokens = expression.match(/"(\\.|[^"\\])*"|'(\\.|[^'\\])*'|\.?\w+/g) ?? [];
    for (const token of tokens) names.add(token);
  }
  return names;
}

const fieldsOf = (spec: Spec, event: string) => spec.events?.find((e) => e.name === event)?.fields ?? [];
const usual = (fields: Field[], names: RegExp, types: RegExp) =>
  fields.find((f) => names.test(f.name.replaceAll('_', '')) && types.test(f.type))?.name;
const declared = (spec: Spec, event: string) => spec.decide?.find((d) => d.name === event)?.amount;

const providers: Partial<Record<string, [name: string, prefix: string]>> = {
  adyen: ['adyen', 'NotificationRequestItem.'],
  adyen_platform: ['adyen', 'data.'],
  stripe: ['stripe', 'data.object.'],
};

/** Returns the provider whose minor units a field has. Mirrors spec.ProviderOf. */
export function providerOf(spec: Spec, event: string, field: string): string | undefined {
  const parent = spec.events?.find((e) => e.name === event)?.parent;
  if (parent) return providerOf(spec, parent, field);
  const paths = fieldsOf(spec, event).find((f) => f.name === field)?.from;
  if (!paths || !inMinorUnits(field)) return undefined;
  return spec.sources
    ?.filter(({ routes }) => routes?.some(({ events }) => events?.includes(event)))
    .map(({ verify = '' }) => providers[verify])
    .find(
      (provider) => provider && paths.every((path) => path.startsWith(provider[1]) && !path.includes('metadata')),
    )?.[0];
}

/** Returns the field with an event's amount as it was paid, before a derived or computed value converts it. */
export function paidField(spec: Spec, event: string): string | undefined {
  const [fields, name] = [fieldsOf(spec, event), declared(spec, event)];
  const field = fields.find((f) => f.name === name);
  if (field && !(field.value && currencyInName(field.name))) return name;
  const inputs = inputsOf(spec, name ?? '');
  const converted = fields.find((f) => inputs.has(f.name) && /INT|DOUBLE/.test(f.type));
  return usual(fields, amountNames, /INT|DOUBLE/) ?? converted?.name;
}

export function amountOf(spec: Spec, event: string): Amount | undefined {
  const fields = fieldsOf(spec, event);
  const name = declared(spec, event) ?? usual(fields, amountNames, /INT|DOUBLE/);
  if (!name) return undefined;

  const fixedCurrency = currencyInName(name);
  const currencyField = usual(fields, currencyNames, /STRING/);
  const hasOneCurrency = fixedCurrency || !currencyField || inputsOf(spec, name).has(currencyField);
  const amount = { name, fixedCurrency, provider: providerOf(spec, event, name) };
  return hasOneCurrency ? amount : { ...amount, currencyField };
}
