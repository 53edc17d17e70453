import { limitsOf, type StoreCapabilities } from '../../src/core/contracts/store.ts'
import { missingGuarantees } from '../../src/core/block/guarantees.ts'
import { blocks } from '../../src/blocks/services.ts'
import { type DeclaredSetUp, declaredSetUps } from '../../src/engines/declared-set-ups.ts'

const recipes = Object.values(blocks).map(({ needs }) => needs())

export const matrixStart = '<!-- from the declarations of the engines: npm run fix writes it -->'
export const matrixEnd = '<!-- end of what is written -->'

type Column = readonly [title: string, cell: (capabilities: StoreCapabilities) => string]

const shownDurability: Readonly<Record<StoreCapabilities['durability'], string>> = {
  memory: '**no**: memory',
  disk: 'disk of one server',
  'quorum-disk': 'disks of a majority',
}
const yes = (holds: boolean): string => (holds ? 'yes' : '**no**')

const guarantees: readonly Column[] = [
  ['`linearizable`', (of) => yes(of.linearizable)],
  ['`durable`', (of) => shownDurability[of.durability]],
  ['`lease-survives-failover`', (of) => yes(of.leaseSurvivesFailover)],
  ['`server-time`', (of) => yes(of.timeAuthority === 'server')],
  ['`fencing`', (of) => yes(of.fencing)],
  ['`watch-resume`', (of) => yes(of.watchResume)],
  ['a retry is applied once', (of) => yes(of.exactlyOnce)],
  ['a lease ends late by at most', (of) => `${of.leaseExpiryResolutionMs} ms`],
]

const bounds: readonly Column[] = [
  ['key', (of) => bytes(limitsOf(of).keyBytesMax)],
  ['value', (of) => bytes(limitsOf(of).valueBytesMax)],
  ['transaction', (of) => `${bytes(limitsOf(of).txnBytesMax)}, ${limitsOf(of).txnOperationsMax} operations`],
  ['shortest lease', (of) => `${Math.max(limitsOf(of).leaseTtlMsMin, of.leaseTtlStepMs ?? 0)} ms`],
]

interface Group {
  readonly names: string
  readonly needs: (typeof recipes)[number]['needs']
}

/** Recipes with the same needs share a row and a column. */
const groups: readonly Group[] = [...new Set(recipes.map(({ needs }) => needs.join()))].map((joined) => {
  const alike = recipes.filter(({ needs }) => needs.join() === joined)
  return { names: alike.map(({ recipe }) => recipe).join(', '), needs: alike[0]?.needs ?? [] }
})

const refusals: readonly Column[] = [
  ['does not start', refusedBy],
  ['because it', (of) => `lacks ${quoted([...new Set(groups.flatMap((group) => missingIn(of, group)))])}`],
]

function missingIn(capabilities: StoreCapabilities, { names, needs }: Group): readonly string[] {
  return missingGuarantees(capabilities, { recipe: names, needs })
}

function refusedBy(capabilities: StoreCapabilities): string {
  const refused = groups.filter((group) => missingIn(capabilities, group).length > 0)
  return refused.map(({ names }) => names).join(', ')
}

/** The tables of `docs/engines/README.md`, from what the engines declare. */
export function capabilityMatrix(setUps: readonly DeclaredSetUp[] = declaredSetUps): string {
  const needs = groups.map((group) => [group.names, quoted(group.needs)])
  const refusing = setUps.filter(({ capabilities }) => refusedBy(capabilities) !== '')
  return [
    '### Guarantees',
    table(setUps, guarantees),
    '### Bounds',
    boundsTable(setUps),
    '### Recipes',
    lines([['recipe', 'needs'], ...needs]),
    'Without these, a recipe refuses to start ([`missing-guarantee`](../errors.md#missing-guarantee)) unless you accept that. Engines that are not listed run all:',
    table(refusing, refusals),
  ].join('\n\n')
}

/** Bounds do not depend on the set-up. Engines with the same bounds share a row. */
function boundsTable(setUps: readonly DeclaredSetUp[]): string {
  const engines = new Map<string, Set<string>>()
  for (const { engine, capabilities } of setUps) {
    const cells = bounds.map(([, cell]) => cell(capabilities)).join(' | ')
    engines.set(cells, (engines.get(cells) ?? new Set()).add(engine))
  }
  const rows = [...engines].map(([cells, names]) => [[...names].join(', '), cells])
  return lines([['engine', ...bounds.map(([title]) => title)], ...rows])
}

interface Row {
  readonly engine: string
  readonly setUps: string[]
  readonly cells: readonly string[]
}

/** Set-ups of an engine with the same cells share a row. */
function table(setUps: readonly DeclaredSetUp[], columns: readonly Column[]): string {
  const rows = new Map<string, Row>()
  for (const { engine, setUp, capabilities } of setUps) {
    const cells = columns.map(([, cell]) => cell(capabilities))
    const key = [engine, ...cells].join(' | ')
    const row: Row = rows.get(key) ?? { engine, setUps: [], cells }
    if (setUp !== '') row.setUps.push(setUp)
    rows.set(key, row)
  }
  const titles = ['engine', ...columns.map(([title]) => title)]
  return lines([titles, ...[...rows.values()].map(cellsOf)])
}

function cellsOf({ engine, setUps, cells }: Row): readonly string[] {
  return [setUps.length === 0 ? engine : `${engine}, ${setUps.join('; ')}`, ...cells]
}

function lines([titles = [], ...rows]: readonly (readonly string[])[]): string {
  return [titles, titles.map(() => '---'), ...rows].map((cells) => `| ${cells.join(' | ')} |`).join('\n')
}

function quoted(names: readonly string[]): string {
  return names.map((name) => `\`${name}\``).join(', ')
}

function bytes(value: number): string {
  return value >= 2 ** 20 && value % 2 ** 20 === 0
    ? `${value / 2 ** 20} MiB`
    : `${Math.floor(value / 1024)} KiB`
}
