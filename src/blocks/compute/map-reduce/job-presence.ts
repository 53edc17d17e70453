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
const tellMs = 1_000

/** A job's key in the store, on a lease. When it goes, the scheduler cancels the job's tasks and the workers remove its data. */
export class JobPresence {
  readonly #parts: PresenceParts
  readonly #id: string
  readonly #record: () => JobRecord
  readonly #over = sharedAbortController()
  readonly #entered: Promise<void>
  #lease: KeptLease | undefined
  #told = ''

  constructor(parts: PresenceParts, record: () => JobRecord) {
    this.#parts = parts
    this.#id = randomId(parts.world)
    this.#record = record
    this.#entered = this.#enter()
    this.#entered.then(() => this.#keepTelling()).catch((error: unknown) => this.#over.abort(error))
  }

  /** Its lease has ended, though it was not closed. */
  get isLost(): boolean {
    const { reason } = this.#over.signal
    return isAlthingError(reason, 'lost') || isAlthingError(reason, 'lease-not-found')
  }

  async run(spec: TaskSpec, input: StepInput): Promise<StepResult> {
    const { world, board } = this.#parts
    const { signal } = this.#over
    await this.#entered
    const id = `${input.stage}-${randomId(world)}`
    const task = { ...spec, job: { id: this.#id, stage: input.stage } }
    await insist(world, signal, () => board.add(task, new Map([[id, input]]), { signal }))
    return (await board.result(id, signal)) as StepResult
  }

  async close(): Promise<void> {
    this.#over.abort(refusal('closed', 'the data set was closed'))
    await this.#entered.catch(() => {})
    // Otherwise it expires.
    await this.#lease?.release().catch(() => {})
  }

  async #enter(): Promise<void> {
    const { world, keeper } = this.#parts
    const { signal } = this.#over
    this.#lease = await insist(world, signal, () => keeper.keep(ttl, { signal }))
    this.#lease.onLost((reason) => this.#over.abort(reason))
    await this.#tell()
  }

  async #keepTelling(): Promise<void> {
    const { signal } = this.#over
    for (; !signal.aborted; await pause(this.#parts.world, tellMs, signal)) await this.#tell()
  }

  async #tell(): Promise<void> {
    const { store, world } = this.#parts
    const { signal } = this.#over
    const record = this.#record()
    if (JSON.stringify(record) === this.#told) return
    this.#told = JSON.stringify(record)
    await insist(world, signal, () =>
      store.txn({ then: [putJson(keys.jobs + this.#id, record, this.#lease?.id)] }, { signal }),
    )
  }
}
