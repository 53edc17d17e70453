import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import type { LeaseParts } from '../../../core/block/store-parts.ts'
import { isAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { insist } from '../../../core/block/insist.ts'
import { putJson } from '../../../core/block/key-operations.ts'
import type { KeptLease } from '../../../core/leases/kept-lease.ts'
import { randomId } from '../../../core/block/names.ts'
import { keys } from '../compute-keys.ts'
import type { JobRecord, TaskSpec } from '../records.ts'
import type { TaskBoard } from '../task-board.ts'
import type { StepInput, StepResult } from './step.ts'

export interface PresenceParts extends LeaseParts {
  readonly board: TaskBoard
}

const ttl = '30s'
const publishMs = 1_000

// Registers a running map-reduce job in the store, under a lease, and publishes its progress. When the key
// disappears, the scheduler cancels the job's tasks and the workers remove its data.
export class JobPresence {
  readonly #parts: PresenceParts
  readonly #id: string
  readonly #record: () => JobRecord
  readonly #ended = sharedAbortController()
  readonly #registered: Promise<void>
  #lease: KeptLease | undefined
  #publishedJson = ''

  constructor(parts: PresenceParts, record: () => JobRecord) {
    this.#parts = parts
    this.#id = randomId(parts.world)
    this.#record = record
    this.#registered = this.#register()
    this.#registered.then(() => this.#keepPublishing()).catch((error: unknown) => this.#ended.abort(error))
  }

  /** True if the lease ended without a call to `close`. */
  get isLost(): boolean {
    const { reason } = this.#ended.signal
    return isAlthingError(reason, 'lost') || isAlthingError(reason, 'lease-not-found')
  }

  /** Submits one map or reduce task, and waits for its result. */
  async run(spec: TaskSpec, input: StepInput): Promise<StepResult> {
    const { world, board } = this.#parts
    const { signal } = this.#ended
    await this.#registered
    const id = `${input.stage}-${randomId(world)}`
    const task = { ...spec, job: { id: this.#id, stage: input.stage } }
    await insist(world, signal, () => board.add(task, new Map([[id, input]]), { signal }))
    return (await board.result(id, signal)) as StepResult
  }

  async close(): Promise<void> {
    this.#ended.abort(refusal('closed', 'the data set was closed'))
    await this.#registered.catch(() => {})
    // If the release fails, the lease expires by itself.
    await this.#lease?.release().catch(() => {})
  }

  async #register(): Promise<void> {
    const { world, keeper } = this.#parts
    const { signal } = this.#ended
    this.#lease = await insist(world, signal, () => keeper.keep(ttl, { signal }))
    this.#lease.onLost((reason) => this.#ended.abort(reason))
    await this.#publish()
  }

  async #keepPublishing(): Promise<void> {
    const { signal } = this.#ended
    for (; !signal.aborted; await pause(this.#parts.world, publishMs, signal)) await this.#publish()
  }

  async #publish(): Promise<void> {
    const { store, world } = this.#parts
    const { signal } = this.#ended
    const record = this.#record()
    if (JSON.stringify(record) === this.#publishedJson) return
    this.#publishedJson = JSON.stringify(record)
    await insist(world, signal, () =>
      store.txn({ then: [putJson(keys.jobs + this.#id, record, this.#lease?.id)] }, { signal }),
    )
  }
}
