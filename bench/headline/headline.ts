import { parseArgs } from 'node:util'
import { formatTable } from '../report.ts'

/** For the English README and the Chinese one. */
export interface Text {
  readonly en: string
  readonly zh: string
}

export interface Goal {
  /** Such as `≥ 99 %`. A goal is shown in both READMEs, so it has no words. */
  readonly text: string
  readonly isMet: boolean
}

export interface Row {
  /** Two spaces in front make it a detail of the row above. */
  readonly what: string
  /** A row that the README may show has its name in Chinese too. */
  readonly zh?: string
  /** The README shows the main rows, and every row whose goal is missed. */
  readonly isMain?: boolean
  /** One figure for each naive variant; empty where it has none. */
  readonly naive: readonly string[]
  readonly ours: string
  readonly goal?: Goal
}

/** What one run of a headline has found. */
export interface Comparison {
  /** The method in a few words, with the size or length of this run. */
  readonly summary: Text
  /** The names of the naive variants. */
  readonly naive: readonly Text[]
  readonly rows: readonly Row[]
  /** Paragraphs. */
  readonly method: readonly string[]
  /** More keys for the object that `--json` prints. They are not saved. */
  readonly json?: Readonly<Record<string, unknown>>
}

export interface Headline {
  readonly title: Text
  /** About how long it takes in a run of all headlines. */
  readonly minutes: number
  /** Its options in a run of all headlines. */
  readonly argsInAll?: readonly string[]
  /** Its options, for `--help`. */
  readonly options?: string
  /** Checks the options and starts nothing. Throws if one is wrong. */
  prepare(args: readonly string[]): () => Promise<Comparison>
}

export function withoutOptions(measure: () => Promise<Comparison>): Headline['prepare'] {
  return (args) => {
    parseArgs({ args: [...args], options: {} })
    return measure
  }
}

export type RowName = Pick<Row, 'what' | 'zh' | 'isMain'>

/** The name of a row that the README always shows. */
export function main(what: string, zh: string): RowName {
  return { what, zh, isMain: true }
}

/** Makes rows that show the same figure of each naive variant and of ours. */
export function rowsOf<Side>(naive: readonly Side[], ours: Side) {
  return (name: string | RowName, show: (side: Side) => string, goal?: Goal): Row => ({
    ...(typeof name === 'string' ? { what: name } : name),
    naive: naive.map((side) => show(side)),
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
export function cellsOf({ naive, rows }: Comparison): string[][] {
  return [
    ['', ...naive.map(({ en }) => en), 'Althing', 'goal', 'met'],
    ...rows.map(({ what, naive: figures, ours, goal }) => [
      what,
      ...figures,
      ours,
      goal?.text ?? '',
      goal === undefined ? '' : goal.isMet ? 'yes' : 'NO',
    ]),
  ]
}

/** For the terminal. */
export function textOf(comparison: Comparison): string {
  const [head = [], ...rows] = cellsOf(comparison)
  return `${formatTable(head, rows)}\n\n${comparison.method.join('\n')}\n`
}
