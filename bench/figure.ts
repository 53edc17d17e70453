import type { Goal } from './goals.ts'
import { type AreaResult, formatNumber, formatTable } from './report.ts'
import { rounded, type Spread, roundedSpread, spreadOf } from './statistics.ts'

/** One thing that was measured on both sides, in the same rounds. */
export interface Figure {
  readonly name: string
  readonly unit: string
  /** Whether a larger number is the better one. */
  readonly better: 'more' | 'less'
  /** One value a round, in the order of the rounds; empty when that side was not measured. */
  readonly ours: readonly number[]
  readonly peer: readonly number[]
  readonly goal?: Goal | undefined
}

export type Verdict = 'aim' | 'must' | 'no' | ''

/**
 * How many times better ours is, whether more or less is better: the median of the rounds' own ratios, because both sides of one round saw the same machine.
 * `null` when a side is missing.
 */
export function ratioOf({ ours, peer, better }: Figure): number | null {
  const rounds = Math.min(ours.length, peer.length)
  const [over, under] = better === 'more' ? [ours, peer] : [peer, ours]
  const ratios = Array.from({ length: rounds }, (_, i) => (over[i] as number) / (under[i] as number))
  const usable = ratios.filter((ratio) => Number.isFinite(ratio))
  return usable.length === 0 ? null : rounded(spreadOf(usable).median)
}

/** What the result of an area says of its main figure, if there is one. */
export function headlineOf(figure: Figure | undefined): Pick<AreaResult, 'ours' | 'peer' | 'ratio' | 'unit'> {
  if (figure === undefined) return { ours: null, peer: null, ratio: null, unit: 'op/s' }
  const medianOf = (values: readonly number[]): number | null => spreadOrNull(values)?.median ?? null
  return {
    ours: medianOf(figure.ours),
    peer: medianOf(figure.peer),
    ratio: ratioOf(figure),
    unit: figure.unit,
  }
}

/** Which of its goals the figure meets; empty when it has none, or was not measured against the peer. */
export function verdictOf(figure: Figure): Verdict {
  const ratio = ratioOf(figure)
  const { goal } = figure
  if (goal === undefined || ratio === null) return ''
  if (goal.aim !== undefined && ratio >= goal.aim) return 'aim'
  return ratio >= goal.must ? 'must' : 'no'
}

/** What the JSON report holds of a figure. */
export function reportOf(figure: Figure): Readonly<Record<string, unknown>> {
  const { name, unit, better, ours, peer, goal } = figure
  return {
    name,
    unit,
    better,
    ours: spreadOrNull(ours),
    peer: spreadOrNull(peer),
    ratio: ratioOf(figure),
    ...(goal === undefined ? {} : { must: goal.must, aim: goal.aim ?? null, met: verdictOf(figure) || null }),
    rounds: { ours: ours.map(rounded), peer: peer.map(rounded) },
  }
}

export function tableOfFigures(figures: readonly Figure[]): string {
  const head = ['', 'unit', 'ours', 'peer', 'times better', 'must', 'aim', 'met']
  return formatTable(head, figures.map(rowOf))
}

function rowOf(figure: Figure): string[] {
  const { name, unit, ours, peer, goal } = figure
  const ratio = ratioOf(figure)
  const verdict = verdictOf(figure)
  return [
    name,
    unit,
    formatSide(ours),
    formatSide(peer),
    ratio === null ? '' : ratio.toFixed(2),
    goal === undefined ? '' : `${goal.must}`,
    goal?.aim === undefined ? '' : `${goal.aim}`,
    verdict === '' ? '' : verdict === 'no' ? 'NO' : `yes (${verdict})`,
  ]
}

function formatSide(values: readonly number[]): string {
  const spread = spreadOrNull(values)
  if (spread === null) return '-'
  const { median, min, max } = spread
  return `${formatNumber(median)} (${formatNumber(min)} .. ${formatNumber(max)})`
}

function spreadOrNull(values: readonly number[]): Spread | null {
  const finite = values.filter((value) => Number.isFinite(value))
  return finite.length === 0 ? null : roundedSpread(spreadOf(finite))
}
