import { parseArgs } from 'node:util'
import type { Headline } from './headline.ts'
import { type HeadlineName, headlineNames, headlines } from './headlines.ts'

export interface Step {
  readonly name: HeadlineName
  readonly args: readonly string[]
  /** It has failed if it takes longer. Absent where the user's options decide its length. */
  readonly limitMs?: number
}

export interface Command {
  readonly steps: readonly Step[]
  readonly writes: boolean
  readonly json: boolean
}

function lineOf(name: HeadlineName): string {
  const { minutes, options }: Headline = headlines[name]
  return `  ${name.padEnd(15)}${String(minutes).padStart(4)} min  ${options ?? ''}`.trimEnd()
}

export const usage = `Usage: npm run headline [-- [--table] [--skip NAME[,NAME]] [--rounds N] [--seconds N]]
       npm run headline -- NAME [--write] [its options]

Measures what a block is known for, side by side with its rivals. Without a name, it runs all of these in turn, and writes
the README's table and docs/headlines.md after each:

${headlineNames.map(lineOf).join('\n')}

  --write  with a name: renew this headline's figures in the README and docs/headlines.md
  --table  without a name: run only those of the README's table
  --skip   without a name: leave these out, and keep their figures
  --pages  run nothing: write the pages again from bench/headline/figures.json
  --json   print one JSON object after each headline

Without a name, --rounds and --seconds apply to the README's table. Writing it takes at least three rounds.

Exit code: 0 if every goal is met, 1 if one is missed or a run fails, 2 for a wrong option.
`

/** Throws if an option is wrong, also one of a headline's own. */
export function parseCommand(args: readonly string[]): Command {
  const [first, ...rest] = args.filter((each) => each !== '--write' && each !== '--json')
  const json = args.includes('--json')
  if (first === undefined || first.startsWith('-')) return { steps: allSteps(args), writes: true, json }
  const name = nameOf(first)
  const writes = args.includes('--write')
  headlines[name].prepare(rest, writes)
  if (writes && rest.includes('--overhead'))
    throw new RangeError('--overhead cannot go with --write: its figures would replace those of tracing')
  return { steps: [{ name, args: rest }], writes, json }
}

function allSteps(args: readonly string[]): Step[] {
  const flag = { type: 'boolean' } as const
  const text = { type: 'string' } as const
  const { values } = parseArgs({
    args: [...args],
    options: {
      skip: { type: 'string', multiple: true },
      table: flag,
      pages: flag,
      json: flag,
      write: flag,
      rounds: text,
      seconds: text,
    },
  })
  const skipped = new Set(values.skip?.flatMap((names) => names.split(',')).map(nameOf))
  if (values.pages === true) return []
  const lengths = (['rounds', 'seconds'] as const).flatMap((option) => {
    const value = values[option]
    return value === undefined ? [] : [`--${option}`, value]
  })
  return headlineNames
    .filter((name) => !skipped.has(name))
    .filter((name) => values.table !== true || headlines[name].featured !== undefined)
    .map((name) => {
      const { minutes, argsInAll = [], featured }: Headline = headlines[name]
      if (featured !== undefined && lengths.length > 0) {
        headlines[name].prepare(lengths, true)
        return { name, args: lengths }
      }
      return { name, args: argsInAll, limitMs: (2 * minutes + 5) * 60_000 }
    })
}

function nameOf(given: string): HeadlineName {
  const name = headlineNames.find((each) => each === given)
  if (name !== undefined) return name
  throw new RangeError(`the name is "${given}", but must be one of: ${headlineNames.join(', ')}`)
}
