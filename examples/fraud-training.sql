-- A training set of the built-in fraud kinds; see docs/reference/sql.md.
--
-- a and m are the journaled features of the account and the merchant. Those lists omit trailing zeros, hence ifnull.
-- min(time) makes SQLite take the other columns from the first decision.
-- granary_scorer_score has the decisions of account version 3, in which newer features are 0.
WITH assessed AS (
  SELECT key AS account, transaction_id, time, event_time,
    _value -> 'account_features' AS a, _value -> 'merchant_features' AS m
  FROM account_authorize WHERE _value IS NOT NULL
  UNION ALL
  SELECT account, transaction_id, time, event_time, features, _value -> 'merchant_features'
  FROM merchant_seen WHERE _value ->> 'probability' > 0
  UNION ALL
  SELECT account, transaction_id, time, event_time, features,
    json_extract(features, '$[2]', '$[35]', '$[36]', '$[37]', '$[21]', '$[22]', '$[23]', '$[24]', '$[25]', '$[26]')
  FROM granary_scorer_score
), decision AS (
  SELECT account, transaction_id, event_time, a, m, min(time) FROM assessed GROUP BY account, transaction_id
)
SELECT account, transaction_id, event_time,
  ifnull(a ->> 0, 0.0) AS spent_1d_cents, ifnull(a ->> 1, 0.0) AS attempts_1h,
  ifnull(m ->> 0, 0.0) AS merchant_amount_ratio, ifnull(a ->> 3, 0.0) AS amount_cents,
  ifnull(a ->> 4, 0.0) AS amount_ratio, ifnull(a ->> 5, 0.0) AS largest_amount, ifnull(a ->> 6, 0.0) AS charges_1d,
  ifnull(a ->> 7, 0.0) AS charges_30d, ifnull(a ->> 8, 0.0) AS activity_ratio, ifnull(a ->> 9, 0.0) AS attempts_1m,
  ifnull(a ->> 10, 0.0) AS attempts_10m, ifnull(a ->> 11, 0.0) AS hour, ifnull(a ->> 12, 0.0) AS new_merchant,
  ifnull(a ->> 13, 0.0) AS currency_hash, ifnull(a ->> 14, 0.0) AS foreign_currency,
  ifnull(a ->> 15, 0.0) AS outliers_30d, ifnull(a ->> 16, 0.0) AS outliers_7d, ifnull(a ->> 17, 0.0) AS outliers_2d,
  ifnull(a ->> 18, 0.0) AS outlier_run_days, ifnull(a ->> 19, 0.0) AS frauds_30d, ifnull(a ->> 20, 0.0) AS refunds_30d,
  ifnull(m ->> 4, 0.0) AS merchant_risk, ifnull(m ->> 5, 0.0) AS merchant_fraud_days,
  ifnull(m ->> 6, 0.0) AS merchant_clean_charges, ifnull(m ->> 7, 0.0) AS merchant_run_length,
  ifnull(m ->> 8, 0.0) AS merchant_run_days, ifnull(m ->> 9, 0.0) AS merchant_fraud_amount_ratio,
  ifnull(a ->> 27, 0.0) AS first_at_merchant, ifnull(a ->> 28, 0.0) AS seconds_since_last_charge,
  ifnull(a ->> 29, 0.0) AS account_age_hours, ifnull(a ->> 30, 0.0) AS spent_1h_cents,
  ifnull(a ->> 31, 0.0) AS spent_7d_cents, ifnull(a ->> 32, 0.0) AS spent_30d_cents,
  ifnull(a ->> 33, 0.0) AS same_amount_1d, ifnull(a ->> 34, 0.0) AS last_charge_cents,
  ifnull(m ->> 1, 0.0) AS merchant_charges, ifnull(m ->> 2, 0.0) AS merchant_age_hours,
  ifnull(m ->> 3, 0.0) AS merchant_charges_7d,
  ifnull((
    SELECT fraud FROM account_labelled l
    WHERE l.key = d.account AND l.transaction_id = d.transaction_id AND l.event_time < :until
    ORDER BY l.event_time DESC, l.seq DESC LIMIT 1
  ), 0) AS fraud
FROM decision d
WHERE event_time < datetime(:until, '-14 days')
