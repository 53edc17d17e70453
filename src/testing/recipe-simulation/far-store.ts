import { noSession } from '../../cluster/store/command-store.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { Store, TxnReply, TxnRequest } from '../../core/contracts/store.ts'
import { pause } from '../../core/contracts/waiting.ts'
import { StoreModel } from '../../core/model/store-model.ts'
import type { User } from './user.ts'
import type { WorkloadStage } from './workload.ts'

/** Simulates a second, remote store behind a bad link. Requests are lost or seconds late, and replies are lost. */
export class FarStore {
  readonly model = new StoreModel()
  readonly #stage: WorkloadStage

  constructor(stage: WorkloadStage) {
    this.#stage = stage
  }

  clientOf(user: User): Pick<Store, 'range' | 'txn'> {
    return {
      range: (request) => this.#call(user, () => this.model.range(request)),
      txn: (request) => this.#call(user, () => this.#txn(request)),
    }
  }

  async #call<T>({ world, random }: User, call: () => T): Promise<T> {
    const stage = this.#stage
    const isFaulty = stage.nowMs() < stage.configuration.seconds * 1_000 && random.chance(0.05)
    const fault = isFaulty ? random.pick(['lost', 'slow', 'late', 'unanswered']) : undefined
    await pause(world, fault === 'slow' ? 2_000 : random.exponential(10))
    if (fault === undefined || fault === 'slow') return call()
    if (fault !== 'lost') stage.after(fault === 'late' ? random.integer(1, 3_000) : 0, call)
    throw new AlthingError('unavailable', 'simulated loss of the connection to the store', {
      outcome: 'unknown',
    })
  }

  #txn({ compare = [], then = [], else: otherwise = [] }: TxnRequest): TxnReply {
    const reply = this.model.apply({ type: 'txn', ...noSession, compare, then, else: otherwise })
    if (reply.ok && reply.type === 'txn') return reply.reply
    throw new AlthingError('internal', JSON.stringify(reply))
  }
}
