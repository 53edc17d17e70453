import { limitsOf, type StoreCapabilities } from '../../src/core/contracts/store.ts'
import { type Guarantee, guarantees, missingGuarantees } from '../../src/core/block/guarantees.ts'
import { blocks } from '../../src/blocks/services.ts'
import { type DeclaredSetUp, declaredSetUps } from '../../src/engines/declared-set-ups.ts'

const recipes = Object.values(blocks).map(({ needs }) => needs())

export const matrixStart = '<!-- from the declarations of the engines: npm run fix writes it -->'
export const matrixEnd = '<!-- end of what is written -->'

type Column = readonly [title: string, cell: (capabilities: StoreCapabilities) => string]

const guaranteeColumns: readonly Column[] = [
  ['`durable`', (of) => (of.durability === 'memory' ? '**no**' : quoted([of.durability]))],
  ['other guarantees', otherGuarantees],
  ['a retried write applies once', (of) => (of.exactlyOnce ? 'yes' : '**no**')],
  ['longest lease expiry delay', (of) => `${of.leaseExpiryResolutionMs} ms`],
]

const bounds: readonly Column[] = [
  ['key', (of) => bytes(limitsOf(of).keyBytesMax)],
  ['value', (of) => bytes(limitsOf(of).valueBytesMax)],
  ['transaction', (of) => `${bytes(limitsOf(of).txnBytesMax)}, ${limitsOf(of).txnOperationsMax} operations`],
  ['shortest lease', (of) => `${Math.max(limitsOf(of).leaseTtlMsMin, of.leaseTtlStepMs ?? 0)} ms`],
]

function otherGuarantees(capabilities: StoreCapabilities): string {
  const needs = guarantees.filter((each) => each !== 'durable')
  const missing = missingGuarantees(capabilities, { recipe: 'any block', needs })
  return missing.length === 0 ? 'all' : `lacks ${quoted(missing)}`
}

/** The blocks that need a guarantee, or the exceptions if those are fewer. */
function neededBy(guarantee: Guarantee): string {
  const all = recipes.map(({ recipe }) => recipe).toSorted()
  const needing = all.filter((name) =>
    recipes.some(({ recipe, needs }) => recipe === name && needs.includes(guarantee)),
  )
  const others = all.filter((name) => !needing.includes(name))
  if (others.length === 0) return 'all'
  return others.length < needing.length ? `all except ${others.join(', ')}` : needing.join(', ')
}

/** The tables of `docs/engines/README.md`, from what the engines declare. */
export function capabilityMatrix(setUps: readonly DeclaredSetUp[] = declaredSetUps): string {
  return [
    '### Guarantees',
    table(setUps, guaranteeColumns),
    lines([
      ['guarantee', 'blocks that need it'],
      ...guarantees.map((each) => [quoted([each]), neededBy(each)]),
    ]),
    '### Limits',
    boundsTable(setUps),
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
  return [setUps.length === 0 ? engine : `${engine}, ${setUps.join('; or ')}`, ...cells]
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
