// The job store of a built-in cluster's client. The leader runs the queue model, on its own replica of the keys.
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
import { entriesOf } from '../../job-store-calls.ts'

type JobCall = [caller: string, sequence: number, isRepeat: boolean, steps: unknown, wallMs: number]
const isRepeatAt = 2
const wallMsAt = 4

/** After the leader has declined, the client runs the model itself for this long. */
const retryLeaderMs = 2_000

export function openClusterJobs(client: ClientParts, store: Store, pool: EndpointPool): JobStore {
  const inClient = clientEvaluator(store, client.world)
  return new StoreJobs(store, client.world, new LeaderEvaluator(client, pool, inClient))
}

/** Sends steps to the leader. If the leader declines to run them, this runs them in the client, on the same keys. */
class LeaderEvaluator implements Evaluator {
  readonly clock: Evaluator['clock']
  readonly read: Evaluator['read']
  atomicJobsMax = maxAtomicJobs
  readonly #client: ClientParts
  readonly #pool: EndpointPool
  readonly #inClient: Evaluator
  // Caller ids with no call in flight. For each id, the leader stores the last call's result, which answers a retry.
  readonly #idleCallers: string[] = []
  #sequence = 0
  #retryLeaderAtMs = -Infinity

  constructor(client: ClientParts, pool: EndpointPool, inClient: Evaluator) {
    this.clock = inClient.clock
    this.read = inClient.read
    this.#client = client
    this.#pool = pool
    this.#inClient = inClient
  }

  async run(steps: readonly JobStep[], options: CallOptions = {}): Promise<readonly JobStepReply[]> {
    const { clock } = this.#client.world
    const { timeoutMs = this.#client.timeoutMs } = options
    if (clock.monotonicMs() >= this.#retryLeaderAtMs && bytesOf(steps) <= bulkLimits.txnBytesMax) {
      // Retries must end well before the leader forgets the call.
      const replies = await this.#runOnLeader(steps, options, Math.min(timeoutMs, receiptKeptMs / 2))
      this.atomicJobsMax = replies === undefined ? this.#inClient.atomicJobsMax : maxAtomicJobs
      if (replies !== undefined) return replies
      this.#retryLeaderAtMs = clock.monotonicMs() + retryLeaderMs
    }
    return await this.#inClient.run(steps, options)
  }

  /** Returns `undefined` if the cluster does not run queue steps. Nothing was changed then. */
  async #runOnLeader(
    steps: readonly JobStep[],
    options: CallOptions,
    timeoutMs: number,
  ): Promise<JobStepReply[] | undefined> {
    const { world } = this.#client
    const caller = this.#idleCallers.pop() ?? randomId(world, 12)
    const body: JobCall = [caller, ++this.#sequence, false, steps, world.clock.wallMs()]
    // Runs before each retry. Once an attempt may have taken effect, the call is marked as a repeat.
    const noticed = ({ outcome }: AlthingError): void => {
      body[wallMsAt] = world.clock.wallMs()
      body[isRepeatAt] ||= outcome !== 'none'
    }
    const isFinishing = steps.some(finishesWork)
    try {
      const request = { method: jobMethod, body, isMutation: true, decode, options, timeoutMs, noticed }
      return await callCluster(world, this.#pool, { ...request, isFinishing, isNewWork: () => !isFinishing })
    } catch (error) {
      if (!isAlthingError(error)) throw error
      if (error.code !== 'incompatible-peer') throw body[isRepeatAt] ? withOutcome(error, 'unknown') : error
      // The leader has declined. That is only safe if no earlier attempt may have taken effect.
      if (!body[isRepeatAt]) return undefined
      throw lostReply(error)
    } finally {
      this.#idleCallers.push(caller)
    }
  }
}

/** A busy node sheds only new jobs. A job that moves in from the inbox, and so deletes a key, is not new. */
function finishesWork({ commands, txn }: JobStep): boolean {
  return commands.some(({ type }) => type !== 'add') || txn?.then[0]?.op === 'delete'
}

function decode(body: unknown): JobStepReply[] {
  if (!Array.isArray(body)) throw malformed('reply to a queue call')
  return (body as JobStepReply[]).map(withError)
}

const entryOverheadBytes = 128
/** Shorter text is not worth measuring in UTF-8. */
const minMeasuredChars = 64

/** Estimates the size of the request. */
function bytesOf(steps: readonly JobStep[]): number {
  const sizeOf = (text = ''): number =>
    text.length < minMeasuredChars ? text.length : Buffer.byteLength(text)
  let bytes = 0
  for (const { commands, txn } of steps) {
    for (const each of txn?.then ?? []) bytes += each.key.length + (each.op === 'put' ? each.value.length : 0)
    for (const command of commands) {
      if (command.type === 'emit') bytes += sizeOf(command.event)
      for (const { id, body, note, event } of entriesOf(command))
        bytes += entryOverheadBytes + sizeOf(id) + sizeOf(body) + sizeOf(note) + sizeOf(event)
    }
  }
  return bytes
}
