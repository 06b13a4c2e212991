# An app that calls the mock carrier. The recorder puts its URL here.
app: post
actors:
  parcel: {file: parcel.star, state: {results: 0, errors: 0, echo: null}}
endpoints:
  carrier: {url: "${carrier}", timeout: 7d}
