import { asAlthingError } from '../../core/contracts/errors.ts'
import { limitsOf, type Store, type StoreCapabilities } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { acceptedWeaknesses } from '../../core/block/accepted-weaknesses.ts'
import { randomId } from '../../core/block/names.ts'
import { type Finding, ok, problem, shownBytes, shownMs, warning } from '../../server/diagnosis/finding.ts'
import { guaranteeFindings } from './guarantee-findings.ts'
import { withContents } from './space-findings.ts'

const rounds = 9
/** Half of what a lock with the shortest usual time to live has for a renewal. */
const slowMs = 500

export const inMemoryOnly = warning(
  'store',
  'acknowledged writes are in memory only, so a restart loses them',
  'use an engine that persists to disk, unless you can afford to lose this data',
)

/**
 * What can be said of a store on any engine, most of it by asking it: how fast it answers, what it guarantees, its bounds, and what programs have accepted. Unless `isReadOnly`, writes one key and deletes it. Never
 * rejects for what the store answers: that is a finding.
 */
export async function examineStore(store: Store, world: World, isReadOnly = false): Promise<Finding[]> {
  const { capabilities } = store
  const findings = [...described(capabilities)]
  try {
    findings.push(
      answering('reads', await medianMs(world, () => store.range({ key: probeKey(world), countOnly: true }))),
    )
    if (!isReadOnly) {
      const key = probeKey(world)
      const value = new Uint8Array(0)
      findings.push(
        answering('writes', await medianMs(world, () => store.txn({ then: [{ op: 'put', key, value }] }))),
      )
      await store.txn({ then: [{ op: 'delete', key }] })
    }
    findings.push(
      ...guaranteeFindings(capabilities, await acceptedWeaknesses(store), world.clock.wallMs(), store),
    )
  } catch (error) {
    const { code, message } = asAlthingError(error)
    if (code === 'no-space') {
      const full = problem(
        'quota',
        `the store is full: ${message}`,
        'delete data, or give the engine more room',
      )
      return [...findings, await withContents(full, store).catch(() => full)]
    }
    findings.push(
      problem(
        'store',
        `the store does not work: ${message} (${code})`,
        'check that the engine runs, and that this program may write to it',
      ),
    )
  }
  return findings
}

function probeKey(world: World): string {
  return `/althing/doctor/${randomId(world)}`
}

function described(capabilities: StoreCapabilities): Finding[] {
  const limits = limitsOf(capabilities)
  const clock =
    capabilities.timeAuthority === 'server'
      ? ok('clock', "leases expire by the server's clock")
      : warning(
          'clock',
          "leases expire by the clients' clocks: a clock that is ahead expires the leases of other clients early",
          'keep the clock skew far below your shortest TTL',
        )
  const step = Math.max(limits.leaseTtlMsMin, capabilities.leaseTtlStepMs ?? 0)
  return [
    capabilities.durability === 'memory'
      ? inMemoryOnly
      : ok(
          'store',
          `acknowledged writes are on ${capabilities.durability === 'disk' ? 'the disk of one server' : 'the disks of a majority'}`,
        ),
    ok(
      'store',
      `size limits: a key has at most ${limits.keyBytesMax} bytes, a value ${shownBytes(limits.valueBytesMax)}, a transaction ${shownBytes(limits.txnBytesMax)} and ${limits.txnOperationsMax} operations`,
    ),
    ok(
      'leases',
      `leases last at least ${shownMs(step)} and expire at most ${shownMs(capabilities.leaseExpiryResolutionMs)} late`,
    ),
    clock,
  ]
}

function answering(what: 'reads' | 'writes', ms: number): Finding {
  const message = `${what} are answered in ${shownMs(ms)} (median of ${rounds} calls)`
  if (ms < slowMs) return ok('store', message)
  return warning(
    'store',
    message,
    'look for load, slow disks or a distant server. Slow renewals can lose leases',
  )
}

async function medianMs(world: World, call: () => Promise<unknown>): Promise<number> {
  const times: number[] = []
  for (let round = 0; round < rounds; round++) {
    const startMs = world.clock.monotonicMs()
    await call()
    times.push(world.clock.monotonicMs() - startMs)
  }
  return times.toSorted((a, b) => a - b)[Math.floor(rounds / 2)] as number
}
