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

/** Reports which blocks are safe on this engine, which are not, and which of those run anyway. */
export function guaranteeFindings(
  capabilities: StoreCapabilities,
  accepted: readonly AcceptedWeakness[],
  nowMs: number,
  store?: Store,
): Finding[] {
  const all = recipes.map((each) => ({ ...each, missing: missingGuarantees(capabilities, each) }))
  const names = (members: typeof all): string => members.map(({ recipe }) => recipe).join(', ')
  const safe = all.filter(({ missing }) => missing.length === 0)
  const needingProvider = safe.filter(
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
      `the store does not guarantee ${quoted(unsafe.flatMap(({ missing }) => missing))}`,
      ...[...effects].map(([effect, members]) => `These blocks ${effect}: ${names(members)}`),
      ...(accepted.length > 0 ? [`Running now: ${usersOf(accepted)}`] : []),
    ].join('. '),
    `change the set-up (docs/engines/README.md), or ${howToAccept(capabilities)}`,
  )
  return [
    ok(
      'guarantees',
      `blocks that are safe on this engine: ${names(safe.filter((each) => !needingProvider.includes(each)))}`,
    ),
    ...[...grouped(needingProvider, ({ uses = 'openShards' }) => providers[uses])].map(
      ([provider, members]) =>
        ok('guarantees', `blocks that are available only ${provider}: ${names(members)}`),
    ),
    ...(unsafe.length > 0 ? [weakness] : acceptedFindings(accepted, nowMs)),
  ]
}

/** Reports the applications that found the store unsafe when they opened it. */
function acceptedFindings(accepted: readonly AcceptedWeakness[], nowMs: number): Finding[] {
  if (accepted.length === 0) return []
  const subject = quoted(accepted.flatMap(({ missing }) => missing))
  // The start times come from the applications' clocks.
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

function quoted(guarantees: readonly string[]): string {
  return [...new Set(guarantees)].map((name) => `'${name}'`).join(', ')
}
