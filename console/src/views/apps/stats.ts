// The response of GetAppStats.
import type { Int64 } from '../../lib/messages';

export interface Hits {
  count?: Int64;
  labels?: { label: string; positives?: Int64; negatives?: Int64; matured?: Int64; immature?: Int64 }[];
}

type Outcomes = { outcome: string; hits?: Hits }[];

export interface DecisionStats {
  version: number;
  event: string;
  total?: Hits;
  degraded?: Hits;
  stopped?: Hits;
  heldOut?: Hits;
  outcomes?: Outcomes;
  rules?: {
    rule: string;
    shadow?: boolean;
    decided?: Hits;
    matched?: Hits;
    failed?: Hits;
    untrained?: Hits;
    changed?: Outcomes;
  }[];
  lists?: { rule: string; listed: string; hits?: Hits }[];
  shadow?: { live: string; shadow: string; hits?: Hits }[];
}

export interface Drift {
  psi?: number;
  level: string;
}

export interface Period {
  firstDay: string;
  lastDay: string;
  decisions?: Int64;
  positives?: Int64;
  meanScore?: number;
  observedRate?: number;
  averagePrecision?: number;
  auc?: number;
  immature?: boolean;
  leftOut?: Int64;
  heldOut?: Int64;
  passedOnly?: boolean;
  drift?: Drift;
}

export interface Training {
  number: number;
  trainTime: string;
  positiveRate?: number;
  stopShare?: number;
  held?: boolean;
}

export interface ModelHistory {
  name: string;
  trainings?: Training[];
  /** Unset while the model is off. */
  live?: number;
  baseline?: number;
  pin?: number;
  holdReason?: string;
}

export interface ModelStats {
  model: string;
  event: string;
  label?: string;
  shadow?: boolean;
  imported?: boolean;
  overall?: Period;
  recent?: Period;
  by?: string;
  periods?: Period[];
  trainer?: { trainTime?: string } & Partial<
    Record<'trainings' | 'positives' | 'negatives' | 'minPositives' | 'minNegatives' | 'waiting', Int64>
  >;
  history?: ModelHistory;
  inputs?: { input: string; importance?: number; drift?: Drift }[];
}

export interface FaultStats {
  event: string;
  fault: string;
  name?: string;
  count: Int64;
  total: Int64;
  usualShare?: number;
  raised?: boolean;
  endTime: string;
}

export interface Estimate {
  value?: number;
  low?: number;
  high?: number;
}

interface Comparison {
  perUnit?: Estimate;
  perUnitDifference?: Estimate;
  verdict?: string;
}

interface VariantStats extends Partial<Record<'lists' | 'items' | 'fallbacks' | 'degraded' | 'failed', Int64>> {
  name?: string;
  share?: number;
  units?: Int64;
  rates?: (Comparison & {
    label: string;
    positives?: Int64;
    rate: Estimate;
    amount?: Comparison & { sum?: number; currency?: string; anyCurrency?: boolean };
  })[];
}

interface VariantRevenue extends Partial<Record<'units' | 'orders' | 'refunds', Int64>> {
  name?: string;
  ordered?: number;
  refunded?: number;
  net: Comparison & { sum?: number };
}

/** The result of MeasureRevenue. */
export interface RevenueReport {
  experiments?: {
    id: string;
    currencies?: { currency?: string; variants: VariantRevenue[] }[];
    omitted?: { reason: string; count: Int64; description: string }[];
  }[];
}

export interface Experiment {
  id?: string;
  event: string;
  firstVersion: number;
  lastVersion: number;
  active?: boolean;
  split?: string;
  unitsEstimated?: boolean;
  variants: VariantStats[];
}

export interface DayStats {
  day: string;
  event: string;
  outcomes: Outcomes;
}

export interface FeedStats {
  event: string;
  file?: string;
  time: string;
  rows?: Int64;
  removed?: Int64;
  changes?: { added?: Int64; changed?: Int64; features?: { name: string; count: Int64 }[] };
  problem?: string;
}

export interface SourceStats {
  name: string;
  verify?: string;
  secrets?: number;
  counts?: { type?: string; outcome: string; count: Int64; lastTime: string }[];
}

export interface SubscriptionFeed {
  name: string;
  stream?: string;
  event?: string;
  source?: string;
  state: string;
  lagSeconds?: number;
  reason?: string;
  deadLettered?: Int64;
}

export interface Stats {
  subscriptions?: SubscriptionFeed[];
  timers?: {
    due?: Int64;
    held?: string;
    dropped?: Int64;
    dropReason?: string;
    unstarted?: Int64;
    unstartedReason?: string;
  };
  feeds?: FeedStats[];
  sources?: SourceStats[];
  days?: DayStats[];
  experiments?: Experiment[];
  faults?: FaultStats[];
  decisions?: DecisionStats[];
  models?: ModelStats[];
  unmatchedLabels?: { name: string; count: Int64 }[];
  repeatedIds?: { name: string; count: Int64 }[];
  unavailable?: string[];
}
