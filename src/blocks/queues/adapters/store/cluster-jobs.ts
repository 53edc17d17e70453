import { callCluster } from '../../../../cluster/client/call.ts'
import type { ClientParts } from '../../../../cluster/client/client-adapters.ts'
import type { EndpointPool } from '../../../../cluster/client/endpoint-pool.ts'
import { malformed } from '../../../../cluster/client/protocol.ts'
import { randomId } from '../../../../core/block/names.ts'
import { type AlthingError, isAlthingError, withOutcome } from '../../../../core/contracts/errors.ts'
import type { JobStep, JobStepReply, JobStore } from '../../../../core/contracts/job-store.ts'
import type { CallOptions, Store } from '../../../../core/contracts/store.ts'
import { bulkLimits } from '../../../../core/model/bulk-txn.ts'
import { maxAtomicJobs } from './checked-step.ts'
import { jobMethod, lostReply, receiptKeptMs, withError } from './receipts.ts'
import { clientEvaluator, type Evaluator, StoreJobs } from './store-jobs.ts'
import { entriesOf } from '../../command-entries.ts'

type JobCall = [caller: string, sequence: number, isRepeat: boolean, steps: unknown, wallMs: number]

/** For so long a client evaluates by itself, after the leader could not. */
const askAgainMs = 2_000

export function openClusterJobs(client: ClientParts, store: Store, pool: EndpointPool): JobStore {
  const own = clientEvaluator(store, client.world)
  return new StoreJobs(store, client.world, new LeaderEvaluator(client, pool, own))
}

/** Sends steps to the leader. If the leader refuses to run them, it evaluates them here, on the same keys. */
class LeaderEvaluator implements Evaluator {
  readonly clock: Evaluator['clock']
  readonly read: Evaluator['read']
  atomicJobsMax = maxAtomicJobs
  readonly #client: ClientParts
  readonly #pool: EndpointPool
  readonly #own: Evaluator
  readonly #idleCallers: string[] = []
  #sequence = 0
  #askAtMs = -Infinity

  constructor(client: ClientParts, pool: EndpointPool, own: Evaluator) {
    this.clock = own.clock
    this.read = own.read
    this.#client = client
    this.#pool = pool
    this.#own = own
  }

  async run(steps: readonly JobStep[], options: CallOptions = {}): Promise<readonly JobStepReply[]> {
    const { clock } = this.#client.world
    const { timeoutMs = this.#client.timeoutMs } = options
    if (clock.monotonicMs() >= this.#askAtMs && bytesOf(steps) <= bulkLimits.txnBytesMax) {
      const replies = await this.#ask(steps, options, Math.min(timeoutMs, receiptKeptMs / 2))
      this.atomicJobsMax = replies === undefined ? this.#own.atomicJobsMax : maxAtomicJobs
      if (replies !== undefined) return replies
      this.#askAtMs = clock.monotonicMs() + askAgainMs
    }
    return await this.#own.run(steps, options)
  }

  /** `undefined`: the cluster does not evaluate, and nothing was changed. */
  async #ask(
    steps: readonly JobStep[],
    options: CallOptions,
    timeoutMs: number,
  ): Promise<JobStepReply[] | undefined> {
    const { world } = this.#client
    const caller = this.#idleCallers.pop() ?? randomId(world, 12)
    const body: JobCall = [caller, ++this.#sequence, false, steps, world.clock.wallMs()]
    const noticed = ({ outcome }: AlthingError): void => {
      body[4] = world.clock.wallMs()
      body[2] ||= outcome !== 'none'
    }
    const isFinishing = steps.some(finishesWork)
    try {
      const request = { method: jobMethod, body, isMutation: true, decode, options, timeoutMs, noticed }
      return await callCluster(world, this.#pool, { ...request, isFinishing, isNewWork: () => !isFinishing })
    } catch (error) {
      if (!isAlthingError(error)) throw error
      if (error.code !== 'incompatible-peer') throw body[2] ? withOutcome(error, 'unknown') : error
      if (!body[2]) return undefined
      throw lostReply(error)
    } finally {
      this.#idleCallers.push(caller)
    }
  }
}

/** A busy node sheds only new jobs. A job that moves in from the inbox, and so deletes a key, was accepted before. */
function finishesWork({ commands, txn }: JobStep): boolean {
  return commands.some(({ type }) => type !== 'add') || txn?.then[0]?.op === 'delete'
}

function decode(body: unknown): JobStepReply[] {
  if (!Array.isArray(body)) throw malformed('reply to a queue call')
  return (body as JobStepReply[]).map(withError)
}

/** About what a frame must hold. */
function bytesOf(steps: readonly JobStep[]): number {
  const sizeOf = (text = ''): number => (text.length < 64 ? text.length : Buffer.byteLength(text))
  let bytes = 0
  for (const { commands, txn } of steps) {
    for (const each of txn?.then ?? []) bytes += each.key.length + (each.op === 'put' ? each.value.length : 0)
    for (const command of commands) {
      if (command.type === 'emit') bytes += sizeOf(command.event)
      for (const { id, body, note, event } of entriesOf(command))
        bytes += 128 + sizeOf(id) + sizeOf(body) + sizeOf(note) + sizeOf(event)
    }
  }
  return bytes
}
