// Carries the queues' steady clocks, which time delays, through a failover. A queue stores its steady time at each
// write (`lastMs`), and how far that was ahead of the leader's and the callers' wall clocks (`aheadOf`). A new leader
// must know how much time has passed since, but its wall clock may be wrong. So it counts the time for which its
// replica has had that write. It counts more only if its callers' clocks agree with its own, as after a restart.
import type { StoreHost } from '../../../cluster/store/store-host.ts'
import type { Clock } from '../../../core/contracts/world.ts'
import { SteadyClock } from '../adapters/store/steady-clock.ts'
import { prefixOf } from '../model/layout.ts'
import type { ReadTime } from '../model/queue-state.ts'
import type { StoredClock } from '../model/records.ts'

const maxSamples = 4_096
const callerKeptMs = 60_000
const unwritten: StoredClock = { aheadMs: 0, lastMs: 0 }

export class LeaderClock {
  readonly #clock: Clock
  readonly #host: StoreHost
  /** Each sample says that the replica had this revision by this monotonic time. */
  #samples: { readonly revision: number; readonly atMs: number }[] = []
  /** The callers' wall clock minus the monotonic one. A slow call makes it look smaller, so the greatest counts. */
  #callers = { offsetMs: -Infinity, atMs: -Infinity }
  #leading: { readonly term: number; readonly steady: SteadyClock } | undefined

  constructor(clock: Clock, host: StoreHost) {
    this.#clock = clock
    this.#host = host
  }

  sample(): void {
    const { revision } = this.#host.model
    const nowMs = this.#clock.monotonicMs()
    if (this.#samples.at(-1)?.revision === revision) return
    this.#samples.push({ revision, atMs: nowMs })
    if (this.#samples.length <= maxSamples) return
    // Thin out the samples: keep one for each step of about 1% in age.
    const ages = this.#samples.map(({ atMs }) => Math.floor(100 * Math.log1p(nowMs - atMs)))
    this.#samples = this.#samples.filter((_, i) => ages[i] !== ages[i + 1])
  }

  hearCaller(wallMs = this.#clock.wallMs()): void {
    const atMs = this.#clock.monotonicMs()
    if (wallMs - atMs >= this.#callers.offsetMs || atMs - this.#callers.atMs > callerKeptMs)
      this.#callers = { offsetMs: wallMs - atMs, atMs }
  }

  reader(): ReadTime {
    const { group } = this.#host
    const term = group.isLeaderReady ? group.status().term : -1
    if (this.#leading?.term !== term) this.#leading = { term, steady: new SteadyClock(this.#clock) }
    const read = this.#leading.steady.reader({ isLeading: true })
    return (queue, stored) => {
      const callersMs = Math.floor(this.#clock.monotonicMs() + this.#callers.offsetMs)
      const { nowMs, steadyMs } = read(queue, stored ? this.#inherited(queue, stored, callersMs) : unwritten)
      const aheadOf = [steadyMs - nowMs, steadyMs - callersMs] as const
      // Clients compute due times from this. One wrong clock must not shift them, so the smaller offset wins.
      const aheadMs = aheadOf[Math.abs(aheadOf[0]) <= Math.abs(aheadOf[1]) ? 0 : 1]
      return { nowMs, steadyMs, clock: { aheadMs, lastMs: steadyMs, aheadOf } }
    }
  }

  /** Converts a stored clock to this node's wall clock. Only a term's first read of a queue adopts `aheadMs`. */
  #inherited(queue: string, stored: StoredClock, callersMs: number): StoredClock {
    const { lastMs, aheadMs, aheadOf: [ofLeader, ofCallers] = [aheadMs, aheadMs] } = stored
    const writtenAtRevision = this.#host.model.get(`${prefixOf(queue)}head`)?.modRevision ?? Infinity
    const lastBefore = this.#samples.findLastIndex(({ revision }) => revision < writtenAtRevision)
    const firstSeen = this.#samples[lastBefore + 1]
    const heldForMs = firstSeen === undefined ? 0 : Math.floor(this.#clock.monotonicMs() - firstSeen.atMs)
    const nowMs = Math.floor(this.#clock.wallMs())
    const agreedMs = Math.min(nowMs + ofLeader, callersMs + ofCallers)
    return { lastMs, aheadMs: Math.max(lastMs + heldForMs, agreedMs) - nowMs }
  }
}
