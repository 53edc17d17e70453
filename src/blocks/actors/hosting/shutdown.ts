import { hasOtherHost } from '../directory.ts'
import { AsyncLocalStorage } from 'node:async_hooks'
import { anySignal } from '../../../core/base/any-signal.ts'
import { type Attempt, quickMs } from '../activation/attempts.ts'
import type { Request } from '../actor-parts.ts'
import { briefMs } from '../placement/handover.ts'
import type { Silo } from './silo.ts'

// Lets a closing host's methods finish. If they take a while and another host can take over, the partitions move at
// once. Otherwise they stay open for the calls that those methods make, and ending the lease frees them.
export class Shutdown {
  /** `open` admits all calls until the earlier methods have ended. `restricted` admits only calls by methods. */
  #phase: 'open' | 'restricted' | 'closed' = 'open'
  #phaseStartMs = Infinity
  #awaited: readonly Attempt[]
  readonly #silo: Silo
  readonly #inMethod = new AsyncLocalStorage<true>()

  constructor(silo: Silo) {
    this.#silo = silo
    this.#awaited = [...silo.attempts.running]
  }

  /** `announce` lists the host as leaving. Methods that still run at `cutoff` are abandoned. */
  async run(cutoff: AbortSignal, announce: () => Promise<unknown>): Promise<void> {
    const silo = this.#silo
    const { attempts, partitions, nowMs: startMs } = silo
    // Polled: advances the shutdown, and returns true once no method is worth waiting for.
    const isDone = (): boolean => {
      const hasSuccessor = hasOtherHost(silo.view, silo.id)
      this.#advance(hasSuccessor)
      if (hasSuccessor && attempts.running.size > 0 && silo.nowMs - startMs >= briefMs)
        void silo.rebalancer.release(partitions.all, announce)
      for (const attempt of attempts.running) if (hasSuccessor || !this.#isStuck(attempt)) return false
      return true
    }
    await silo.until(isDone, Infinity, anySignal([cutoff, silo.signal]))
    partitions.closeAll()
    const message = 'an actor host stopped before its methods ended; their changes are discarded'
    const fields = {
      actors: silo.kind.name,
      count: attempts.running.size,
      methods: attempts.names.slice(0, 20),
    }
    if (fields.count > 0) silo.world.logger.log('warn', message, fields)
    for (const attempt of attempts.running) attempts.abandon(attempt)
    await silo.until(() => silo.writer.unstoredBytes === 0, silo.lease.ttlMs)
    await silo.deliveries.crashGuard.clear(partitions.all)
  }

  /** Runs a method, so that `admits` recognises the calls that it makes. */
  around(method: () => unknown): unknown {
    return this.#inMethod.run(true, method)
  }

  admits(request: Request): boolean {
    if (this.#phase === 'open') return true
    return request.isAwaitedHere === true && request.around(() => this.#inMethod.getStore()) === true
  }

  close(): void {
    this.#inMethod.disable()
  }

  /** Goes to the next phase when this one's methods have ended, or straight to `closed` with a successor. */
  #advance(hasSuccessor: boolean): void {
    const { running } = this.#silo.attempts
    if (this.#phase === 'closed' || (!hasSuccessor && this.#awaited.some((each) => running.has(each)))) return
    this.#phase = this.#phase === 'open' && !hasSuccessor && running.size > 0 ? 'restricted' : 'closed'
    this.#phaseStartMs = this.#silo.nowMs
    this.#awaited = [...running]
    if (this.#phase === 'closed') this.#silo.partitions.closeAll()
  }

  /** True if a method that is usually quick has not ended. It is then waiting for a call to a closed partition. */
  #isStuck({ actor, request }: Attempt): boolean {
    const isQuick = this.#silo.attempts.isQuick.get(request?.method ?? '') === true
    return isQuick && !actor.isStraggler && this.#silo.nowMs - this.#phaseStartMs > quickMs
  }
}
