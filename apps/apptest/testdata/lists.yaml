app: a
edition: 2
lists: {phrases: {type: string}}
events: {post: {fields: {user: string, text: string}}}
entities: {user: {key: user, features: {n: {count: post}}}}
decide: {post: {rules: [{name: listed, when: text in lists.phrases, then: decline}]}}
tests:
  a list may have any phrase, and may be emptied:
    - {list: phrases, entries: [access denied]}
    - {send: post, with: {text: access denied}, expect: {rule: listed}}
    - {list: phrases, entries: []}
    - {send: post, with: {text: access denied}, after: 0s, expect: {rule: ""}}
