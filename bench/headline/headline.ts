import { parseArgs } from 'node:util'
import { wholeNumber } from '../../src/cli/arguments.ts'
import { formatTable } from '../report.ts'

/** For the English README and the Chinese one. */
export interface Text {
  readonly en: string
  readonly zh: string
}

export interface Goal {
  /** Such as `≥ 99 %`. */
  readonly text: string
  readonly isMet: boolean
}

export interface Row {
  /** Two spaces in front make it a detail of the row above. */
  readonly what: string
  /** One figure for each rival; empty where it has none. */
  readonly rivals: readonly string[]
  readonly ours: string
  readonly goal?: Goal
}

/** What one run of a headline has found. */
export interface Comparison {
  /** The method in a few words, with the size or length of this run. */
  readonly summary: string
  /** The columns beside Althing's. */
  readonly rivals: readonly string[]
  readonly rows: readonly Row[]
  /** Present if the rows are medians. */
  readonly rounds?: number
  /** Paragraphs. */
  readonly method: readonly string[]
  /** More keys for the object that `--json` prints. They are not saved. */
  readonly json?: Readonly<Record<string, unknown>>
}

/** A column of the README's table. */
export interface Demand {
  readonly processes: number
  /** Operations in flight, in all processes together. */
  readonly callers: number
}

/** A workload of the README's table. */
export interface Featured {
  readonly what: Text
  readonly rival: Text
  /** Absent: those with one process. */
  readonly demands?: readonly Demand[]
  /** Makes the rival's rate a goal. */
  readonly mustMatchRival?: true
  /** Another goal for the two rates. */
  readonly goal?: (ours: number, theirs: number, demand: Demand) => Goal | undefined
}

export interface Headline {
  readonly title: Text
  /** Its rows in the README's table. */
  readonly featured?: readonly Featured[]
  /** A sentence below that table, from the saved rows. */
  readonly highlight?: (comparison: Comparison) => Text
  /** A conclusion that the page draws from the saved rows. */
  readonly remark?: (comparison: Comparison) => string
  /** About how long it takes in a run of all headlines. */
  readonly minutes: number
  /** Its options in a run of all headlines. */
  readonly argsInAll?: readonly string[]
  /** Its options, for `--help`. */
  readonly options?: string
  /** Checks the options and starts nothing. Throws if one is wrong, or unfit for a run that `writes` the pages. */
  prepare(args: readonly string[], writes?: boolean): () => Promise<Comparison>
}

export function withoutOptions(measure: () => Promise<Comparison>): Headline['prepare'] {
  return (args) => {
    parseArgs({ args: [...args], options: {} })
    return measure
  }
}

export interface Rounds {
  readonly rounds: number
  /** The length of one round. */
  readonly seconds: number
}

const minPublishedRounds = 3

export function withRounds(
  defaults: Rounds,
  measure: (rounds: Rounds) => Promise<Comparison>,
): Pick<Headline, 'options' | 'prepare'> {
  return {
    options: `--rounds N (${defaults.rounds}), --seconds N (${defaults.seconds})`,
    prepare: (args, writes = false) => {
      const { values } = parseArgs({
        args: [...args],
        options: { rounds: { type: 'string' }, seconds: { type: 'string' } },
      })
      const given = {
        rounds: wholeNumber('--rounds', values.rounds) ?? defaults.rounds,
        seconds: wholeNumber('--seconds', values.seconds) ?? defaults.seconds,
      }
      if (writes && given.rounds < minPublishedRounds)
        throw new RangeError(
          `--rounds is ${given.rounds}, but must be at least ${minPublishedRounds} to write the pages`,
        )
      return async () => ({ ...(await measure(given)), rounds: given.rounds })
    },
  }
}

/** Makes rows that show the same figure of each rival and of ours. */
export function rowsOf<Side>(rivals: readonly Side[], ours: Side) {
  return (what: string, show: (side: Side) => string, goal?: Goal): Row => ({
    what,
    rivals: rivals.map((side) => show(side)),
    ours: show(ours),
    ...(goal && { goal }),
  })
}

export function atLeast(value: number, least: number, show: (value: number) => string = String): Goal {
  return { text: `≥ ${show(least)}`, isMet: value >= least }
}

export function atMost(value: number, most: number, show: (value: number) => string = String): Goal {
  return { text: `${most === 0 ? '' : '≤ '}${show(most)}`, isMet: value <= most }
}

export function below(value: number, bound: number, show: (value: number) => string = String): Goal {
  return { text: `< ${show(bound)}`, isMet: value < bound }
}

/** With up to two decimals, or as many as it takes not to show a share near 0 or 1 as 0 or 100 %. */
export function percent(share: number): string {
  let decimals = 2
  const shown = (): number => Number((100 * share).toFixed(decimals))
  while (share > 0 && share < 1 && decimals < 6 && (shown() === 0 || shown() === 100)) decimals += 1
  return `${shown()} %`
}

export function seconds(ms: number): string {
  return Number.isFinite(ms) ? `${Number((ms / 1_000).toFixed(1))} s` : '∞'
}

export function count(value: number): string {
  return Math.round(value).toLocaleString('en-US')
}

export function meetsGoals({ rows }: Comparison): boolean {
  return rows.every(({ goal }) => goal?.isMet ?? true)
}

/** The full table, with its head as the first row. */
export function cellsOf({ rivals, rows }: Comparison): string[][] {
  const cells = [
    ['', ...rivals, 'Althing', 'goal', 'met'],
    ...rows.map(({ what, rivals: figures, ours, goal }) => [
      what,
      ...figures,
      ours,
      goal?.text ?? '',
      goal === undefined ? '' : goal.isMet ? 'yes' : 'NO',
    ]),
  ]
  return rows.some(({ goal }) => goal !== undefined) ? cells : cells.map((row) => row.slice(0, -2))
}

/** For the terminal. */
export function textOf(comparison: Comparison): string {
  const [head = [], ...rows] = cellsOf(comparison)
  return `${formatTable(head, rows)}\n\n${comparison.method.join('\n')}\n`
}
