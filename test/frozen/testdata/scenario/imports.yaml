# The row hashes of imports into kinds.
since: 0.2.0

sealed:
  - {run: "import transactions ${files}/transactions.csv --live"}
  - run: import ratings ${files}/ratings.csv

logged:
  - run: import events ${files}/views.csv --kind user --type Viewed --key visitor --map product=page

ask:
  - {call: GrainService/Get, with: {grain: account/imported}, omit: [logicVersion]}

then:
  - {when: now, run: "import transactions ${files}/transactions.csv", want: {published: 0, refused: 0}}
  - {when: now, run: "import ratings ${files}/ratings.csv", want: {published: 0, alreadyImported: 4}}
  - when: now
    run: import events ${files}/views.csv --kind user --type Viewed --key visitor --map product=page
    want: {published: 0, alreadyImported: 3}
  - {when: later, run: "import ratings ${files}/ratings.csv", fails: "--force"}
  - {run: "import transactions ${files}/transactions-more.csv --live", want: {refused: 0}}
  - {call: GrainService/Get, with: {grain: account/imported}, want: {state: {count: "7"}}}
