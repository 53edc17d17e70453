import type { Command } from 'commander'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import { guarantees } from '../../../core/block/guarantees.ts'
import { type IdExplanation, explainId } from '../explain-id.ts'
import { Uuids } from '../uuids.ts'
import { wholeNumber } from '../../../cli/arguments.ts'
import { formatTime } from '../../../core/base/format-time.ts'
import { addCommand, type Typed } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'
import { commandWorld } from '../../../cli/target.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import { withStore } from '../../command-store.ts'

const kinds = ['snowflake', 'segment', 'uuid-v7', 'uuid-v4', 'ulid'] as const
const maxCount = 1_000_000

const newForm = {
  '--kind <kind>': ['kind of ID to generate', 'snowflake', kinds],
  '--count <n>': ['number of IDs, up to 1,000,000', '1'],
  '--name <name>': [
    'namespace of the Snowflake IDs, or with --kind segment the name of the sequence',
    'default',
  ],
} as const

const explainForm = {
  '<id>': 'a snowflake, a UUID or a ULID',
  '--name <name>': ['namespace of the Snowflake ID', 'default'],
  '--offline': 'decode without a store: assume the default layout, and do not look up the generator',
} as const

/** Adds `althing id new` and `althing id explain ID`. */
export function registerIdCommand(program: Command): void {
  const id = program.command('id').description('generate or decode unique IDs')
  addCommand(id, 'new', {
    about: 'print new IDs, one per line; UUIDs and ULIDs need no store',
    takes: newForm,
    run: newIds,
  })
  addCommand(id, 'explain', {
    onlyReads: true,
    about: "show an ID's kind, time and fields, and which process generated a Snowflake ID",
    takes: explainForm,
    run: explain,
  })
}

async function newIds(options: Typed<typeof newForm>): Promise<void> {
  const ids = await generate(options)
  await print(options.json, ids, `${ids.join('\n')}\n`)
}

async function generate(options: Typed<typeof newForm>): Promise<readonly string[]> {
  const { kind, name } = options
  const count = wholeNumber('--count', options.count)
  if (count > maxCount) throw invalidArgument('--count', count, `at most ${maxCount}`)
  if (kind === 'uuid-v7' || kind === 'uuid-v4' || kind === 'ulid') {
    const uuids = new Uuids(commandWorld())
    const makers = { 'uuid-v7': () => uuids.v7(), 'uuid-v4': () => uuids.v4(), ulid: () => uuids.ulid() }
    return Array.from({ length: count }, makers[kind])
  }
  return await withStore(options, async ({ ids }) => {
    const source = kind === 'snowflake' ? await ids.snowflake(name) : ids.segment(name)
    const made: string[] = []
    while (made.length < count) made.push(String(await source.nextAsync({ timeout: '30s' })))
    return made
  })
}

async function explain({ id, ...options }: Typed<typeof explainForm>): Promise<void> {
  // Only a number can be a Snowflake ID. The other kinds are decoded without a store.
  const isLocal = options.offline === true || !/^\d+$/.test(id)
  const explanation = isLocal
    ? explainId(id)
    : await withStore(options, ({ ids }) => ids.explain(id, { namespace: options.name }), {
        accept: guarantees,
      })
  await print(options.json, explanation, formatExplanation(explanation))
}

function formatExplanation(explanation: IdExplanation): string {
  const lines: [string, string][] = [['kind', explanation.kind]]
  if (explanation.kind === 'uuid') {
    lines.push(['version', String(explanation.version)], ['variant', explanation.variant])
  }
  if (explanation.timeMs !== undefined) lines.push(['time', timeText(explanation.timeMs)])
  if (explanation.kind === 'snowflake') {
    const { datacentre, worker, sequence, holder } = explanation
    lines.push(['datacentre', String(datacentre)], ['worker', String(worker)], ['sequence', String(sequence)])
    if (holder !== undefined) {
      lines.push(['held by', holder.label])
      lines.push(['', `from ${timeText(holder.fromMs)} until ${timeText(holder.untilMs)}`])
    } else lines.push(['held by', 'not known'])
  }
  return textLines(lines.map(([name, value]) => `${name.padEnd(11)} ${value}`))
}

function timeText(ms: number): string {
  const thousandths = String(ms % 1_000).padStart(3, '0')
  return `${formatTime(ms).slice(0, -1)}.${thousandths}Z`
}
