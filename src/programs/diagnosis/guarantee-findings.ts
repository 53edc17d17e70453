import { counted } from '../../core/base/counted.ts'
import { grouped } from '../../core/base/grouped.ts'
import type { Store, StoreCapabilities } from '../../core/contracts/store.ts'
import type { AcceptedWeakness } from '../../core/block/accepted-weaknesses.ts'
import { howToAccept, isBestEffort, missingGuarantees } from '../../core/block/guarantees.ts'
import { blocks } from '../../blocks/services.ts'
import { type Finding, ok, warning } from '../../server/diagnosis/finding.ts'

const recipes = Object.values(blocks).map(({ needs }) => needs())

const providers = {
  openLog: 'with a separate engine for topics (the `log` option)',
  openBlobs: 'with separate blob storage (the `blobs` option)',
  openShards: 'on an Althing cluster',
}

/** Which recipes are safe on the store, which are not, and which of those run all the same. */
export function guaranteeFindings(
  capabilities: StoreCapabilities,
  accepted: readonly AcceptedWeakness[],
  nowMs: number,
  store?: Store,
): Finding[] {
  const all = recipes.map((each) => ({ ...each, missing: missingGuarantees(capabilities, each) }))
  const names = (some: typeof all): string => some.map(({ recipe }) => recipe).join(', ')
  const safe = all.filter(({ missing }) => missing.length === 0)
  const apart = safe.filter(
    ({ uses }) => store !== undefined && uses !== undefined && store[uses] === undefined,
  )
  const unsafe = all.filter(({ missing }) => missing.length > 0)
  const effects = grouped(unsafe, ({ recipe }) =>
    isBestEffort(capabilities, recipe)
      ? 'run, but a crash or failover can lose their acknowledged writes'
      : 'refuse to start unless you accept that',
  )
  const weakness = warning(
    'guarantees',
    [
      `the store does not guarantee ${named(unsafe.flatMap(({ missing }) => missing))}`,
      ...[...effects].map(([effect, some]) => `These blocks ${effect}: ${names(some)}`),
      ...(accepted.length > 0 ? [`Running now: ${usersOf(accepted)}`] : []),
    ].join('. '),
    `change the set-up (docs/engines/README.md), or ${howToAccept(capabilities)}`,
  )
  return [
    ok(
      'guarantees',
      `blocks that are safe on this engine: ${names(safe.filter((each) => !apart.includes(each)))}`,
    ),
    ...[...grouped(apart, ({ uses = 'openShards' }) => providers[uses])].map(([provider, some]) =>
      ok('guarantees', `blocks that are available only ${provider}: ${names(some)}`),
    ),
    ...(unsafe.length > 0 ? [weakness] : acceptedFindings(accepted, nowMs)),
  ]
}

/** These programs found the store unsafe when they opened it. */
function acceptedFindings(accepted: readonly AcceptedWeakness[], nowMs: number): Finding[] {
  if (accepted.length === 0) return []
  const subject = named(accepted.flatMap(({ missing }) => missing))
  // By the clocks of the programs.
  const forMs = Math.max(0, nowMs - Math.min(...accepted.map(({ sinceMs }) => sinceMs)))
  const advice = 'check that your application tolerates this, or choose another engine'
  return [
    warning('guarantees', `blocks run without ${subject}: ${usersOf(accepted)}`, advice, { subject, forMs }),
  ]
}

function usersOf(accepted: readonly AcceptedWeakness[]): string {
  const programs = [...new Set(accepted.map(({ program }) => program))]
  const used = [...new Set(accepted.map(({ recipe }) => recipe))]
  return `${used.join(', ')}, in ${counted(programs.length, 'program')}: ${programs.join('; ')}`
}

function named(guarantees: readonly string[]): string {
  return [...new Set(guarantees)].map((name) => `'${name}'`).join(', ')
}
