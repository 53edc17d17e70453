import { grouped } from '../../core/base/grouped.ts'
import type { Store, StoreCapabilities } from '../../core/contracts/store.ts'
import type { AcceptedWeakness } from '../../core/block/accepted-weaknesses.ts'
import { isBestEffort, missingGuarantees } from '../../core/block/guarantees.ts'
import { blocks } from '../../blocks/services.ts'
import { type Finding, ok, warning } from './finding.ts'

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
  const warned = unsafe.filter(({ recipe }) => isBestEffort(capabilities, recipe))
  const atRisk = warning(
    'guarantees',
    `these blocks run on this engine, but a crash or failover can lose their acknowledged writes: ${names(warned)}`,
    'check that your application tolerates this, or change the set-up (docs/engines/README.md)',
  )
  return [
    ok(
      'guarantees',
      `blocks that are safe on this engine: ${names(safe.filter((each) => !apart.includes(each)))}`,
    ),
    ...[...grouped(apart, ({ uses = 'openShards' }) => providers[uses])].map(([provider, some]) =>
      ok('guarantees', `blocks that are available only ${provider}: ${names(some)}`),
    ),
    ...(warned.length > 0 ? [atRisk] : []),
    ...unsafe.filter((each) => !warned.includes(each)).map(refusal),
    ...acceptedFindings(accepted, nowMs),
  ]
}

/** What programs run without guarantees that they need: one finding for each recipe and each set of guarantees. */
function acceptedFindings(accepted: readonly AcceptedWeakness[], nowMs: number): Finding[] {
  const alike = grouped(accepted, (each) => `${each.recipe} without ${named(each.missing)}`)
  return [...alike].map(([what, programs]) => {
    // By the clocks of the programs.
    const forMs = Math.max(0, nowMs - Math.min(...programs.map(({ sinceMs }) => sinceMs)))
    const who = programs.map(({ program }) => program).join('; ')
    const message = `a block runs without a guarantee that it needs: ${what}, in ${programs.length} program${programs.length === 1 ? '' : 's'}: ${who}`
    return warning(
      'guarantees',
      message,
      'check that your application tolerates this, or choose another engine',
      {
        subject: what,
        forMs,
      },
    )
  })
}

function refusal({
  recipe,
  missing,
}: {
  readonly recipe: string
  readonly missing: readonly string[]
}): Finding {
  return warning(
    'guarantees',
    `${recipe} needs ${named(missing)}, which the store does not guarantee in this set-up: it refuses to start unless you waive that guarantee`,
    'choose a set-up that guarantees it (docs/engines/README.md), or list the guarantee in the `accept` option',
    { subject: recipe },
  )
}

function named(guarantees: readonly string[]): string {
  return guarantees.map((name) => `'${name}'`).join(', ')
}
