// Runs the queue model where the keys are: on the replica that leads the store (its host). `HostBackend` reads that
// replica directly, and commits bulk transactions, which may exceed the usual limits of a request.
import { defaultTimeoutMs, withDeadline } from '../../../../cluster/store/deadline.ts'
import { checkRequest } from '../../../../cluster/store/request-limits.ts'
import type { StoreHost } from '../../../../cluster/store/store-host.ts'
import { unwrapReply } from '../../../../cluster/store/unwrap-reply.ts'
import { deleteKey } from '../../../../core/block/key-operations.ts'
import type { CallOptions, Compare, Operation, TxnReply } from '../../../../core/contracts/store.ts'
import { pollUntil } from '../../../../core/contracts/waiting.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { bulkLimits, decodeLoggedCommand, encodeBulkTxn } from '../../../../core/model/bulk-txn.ts'
import type { StoreReply } from '../../../../core/model/types.ts'
import { validateWrittenOnce } from '../../../../core/model/validate.ts'
import { prefixOf } from '../../model/layout.ts'
import type { Backend, Effects, KeyView } from './backend.ts'
import type { CheckedStep } from './checked-step.ts'
import { ticketsIn, maxTurn } from './remote-backend.ts'
import { entriesOf } from '../../job-store-calls.ts'

/** Whether the user wrote this: a key outside the queues' own, or a put of `/althing/queues/NAME/inbox/ID`. */
function isOfUser({ op, key }: Compare | Operation): boolean {
  return !/^\/althing\/(queues|bullmq)\//.test(key) || (op === 'put' && key.split('/')[4] === 'inbox')
}

// Applies the operator's limits to each step: to the user's transaction, and to each job as if it were a put. The
// queue's own writes are exempt, since it batches them without knowing those limits.
export function withinLimits(
  steps: readonly CheckedStep[],
  { requestLimits }: StoreHost,
): readonly CheckedStep[] {
  if (requestLimits === undefined) return steps
  return steps.map((step) => {
    const { compare = [], then = [] } = step.txn ?? {}
    const singleWrites = [...then]
    for (const command of step.commands)
      for (const { id = '', body = '', note = '' } of entriesOf(command)) {
        const key = `${prefixOf(command.queue)}job/${id}`
        for (const text of [body, note]) singleWrites.push({ op: 'put', key, value: Buffer.from(text) })
      }
    const usersPart = { compare: compare.filter(isOfUser), then: then.filter(isOfUser), else: [] }
    let error = checkRequest(usersPart, requestLimits)
    for (const single of singleWrites)
      error ??= checkRequest({ compare: [], then: [single], else: [] }, requestLimits)
    return error === undefined ? step : { commands: [], error }
  })
}

export class HostBackend implements Backend {
  readonly limits = bulkLimits
  readonly #host: StoreHost
  readonly #world: World

  constructor(host: StoreHost, world: World) {
    this.#host = host
    this.#world = world
  }

  async read<Result>(evaluate: (view: KeyView) => Result, options: CallOptions = {}): Promise<Result> {
    const bound = { timeoutMs: options.timeoutMs ?? defaultTimeoutMs, outcome: () => undefined }
    await withDeadline<void>(this.#world, options, bound, (settle) =>
      this.#host.group.readBarrier((error) =>
        error === undefined ? settle.resolve() : settle.reject(error),
      ),
    )
    return evaluate(this.#host.model)
  }

  async commit<Result extends Effects>(
    evaluate: (view: KeyView) => Result,
    options: CallOptions,
  ): Promise<{ result: Result; revision: number }> {
    const { model } = this.#host
    for (let hasYielded = false; ;) {
      // A commit proves that this replica was current. If nothing is written, a read barrier must prove it.
      let result = evaluate(model)
      if (result.then.length === 0) result = await this.read(evaluate, options)
      if (result.then.length === 0) return { result, revision: 0 }
      // A client that runs the model itself and has lost a race holds a ticket. Let such clients go first, once.
      const tickets: string[] = hasYielded ? [] : ticketsIn(model, result)
      hasYielded ||= tickets.length > 0
      if (tickets.length > 0) await this.#yieldTo(tickets, options)
      else {
        const { succeeded, revision } = await this.write(result, options)
        if (succeeded) return { result, revision }
      }
    }
  }

  async write({ compare, then, mayOverlap }: Effects, options: CallOptions = {}): Promise<TxnReply> {
    if (mayOverlap === true) validateWrittenOnce(then, 'then')
    const data = encodeBulkTxn(compare, then)
    const bound = { timeoutMs: options.timeoutMs ?? defaultTimeoutMs, outcome: () => 'unknown' as const }
    const reply = await withDeadline<StoreReply>(this.#world, options, bound, (settle) =>
      this.#host.mutate(data, decodeLoggedCommand(data), (error, applied) =>
        applied === undefined ? settle.reject(error) : settle.resolve(applied),
      ),
    )
    return unwrapReply(reply, 'txn').reply
  }

  /** Waits until the tickets are served, and deletes them if that takes too long. */
  async #yieldTo(tickets: readonly string[], options: CallOptions): Promise<void> {
    const { model } = this.#host
    const { revision } = model
    // A ticket was served if it is gone, or if its client has drawn it again since.
    const isServed = (): boolean =>
      tickets.every((key) => (model.get(key)?.createRevision ?? Infinity) > revision)
    if (!(await pollUntil(this.#world, isServed, { everyMs: 1, timeoutMs: maxTurn.ms })))
      await this.write({ compare: [], then: [...new Set(tickets)].map(deleteKey) }, options)
  }
}
