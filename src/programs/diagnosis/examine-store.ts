import { asAlthingError } from '../../core/contracts/errors.ts'
import { limitsOf, type Store, type StoreCapabilities } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { acceptedWeaknesses } from '../../core/block/accepted-weaknesses.ts'
import { randomId } from '../../core/block/names.ts'
import { type Finding, ok, problem, shownBytes, shownMs, warning } from '../../server/diagnosis/finding.ts'
import { guaranteeFindings } from './guarantee-findings.ts'
import { withContents } from './space-findings.ts'

const rounds = 9
/** Half the time that a lock with the shortest usual TTL has for a renewal. */
const slowMs = 500

export const inMemoryOnly = warning(
  'store',
  'acknowledged writes are in memory only, so a restart loses them',
  'use an engine that persists to disk, unless you can afford to lose this data',
)

/**
 * Checks a store on any engine: its latency, guarantees and limits, and which missing guarantees applications have
 * accepted. Unless `isReadOnly`, it writes and deletes one key. A store's error becomes a finding, not a rejection.
 */
export async function examineStore(store: Store, world: World, isReadOnly = false): Promise<Finding[]> {
  const { capabilities } = store
  const findings = capabilityFindings(capabilities)
  try {
    const read = () => store.range({ key: probeKey(world), countOnly: true })
    findings.push(await latencyFinding(world, 'reads', read))
    if (!isReadOnly) {
      const key = probeKey(world)
      const value = new Uint8Array(0)
      const write = () => store.txn({ then: [{ op: 'put', key, value }] })
      findings.push(await latencyFinding(world, 'writes', write))
      await store.txn({ then: [{ op: 'delete', key }] })
    }
    findings.push(
      ...guaranteeFindings(capabilities, await acceptedWeaknesses(store), world.clock.wallMs(), store),
    )
  } catch (error) {
    const { code, message } = asAlthingError(error)
    if (code === 'no-space') {
      const advice = 'delete data, or give the engine more room'
      const full = problem('quota', `the store is full: ${message}`, advice)
      return [...findings, await withContents(full, store).catch(() => full)]
    }
    const advice = 'check that the engine runs, and that this program may write to it'
    findings.push(problem('store', `the store does not work: ${message} (${code})`, advice))
  }
  return findings
}

function probeKey(world: World): string {
  return `/althing/doctor/${randomId(world)}`
}

function capabilityFindings(capabilities: StoreCapabilities): Finding[] {
  const limits = limitsOf(capabilities)
  const clock =
    capabilities.timeAuthority === 'server'
      ? ok('clock', "leases expire by the server's clock")
      : warning(
          'clock',
          "leases expire by the clients' clocks: a clock that is ahead expires the leases of other clients early",
          'keep the clock skew far below your shortest TTL',
        )
  const minTtlMs = Math.max(limits.leaseTtlMsMin, capabilities.leaseTtlStepMs ?? 0)
  const disks = capabilities.durability === 'disk' ? 'the disk of one server' : 'the disks of a majority'
  return [
    capabilities.durability === 'memory' ? inMemoryOnly : ok('store', `acknowledged writes are on ${disks}`),
    ok(
      'store',
      `size limits: a key has at most ${limits.keyBytesMax} bytes, a value ${shownBytes(limits.valueBytesMax)}, a transaction ${shownBytes(limits.txnBytesMax)} and ${limits.txnOperationsMax} operations`,
    ),
    ok(
      'leases',
      `leases last at least ${shownMs(minTtlMs)} and expire at most ${shownMs(capabilities.leaseExpiryResolutionMs)} late`,
    ),
    clock,
  ]
}

async function latencyFinding(world: World, kind: string, call: () => Promise<unknown>): Promise<Finding> {
  const ms = await medianMs(world, call)
  const message = `${kind} are answered in ${shownMs(ms)} (median of ${rounds} calls)`
  if (ms < slowMs) return ok('store', message)
  const advice = 'look for load, slow disks or a distant server. Slow renewals can lose leases'
  return warning('store', message, advice)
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
