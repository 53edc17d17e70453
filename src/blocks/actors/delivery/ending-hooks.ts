import { detached } from '../../../core/base/async-context.ts'
import { isAbsent } from '../../../core/block/key-operations.ts'
import type { Notice, Shortcut, WorkPort } from '../../../core/block/owned-work.ts'
import { currentTraceparent } from '../../../core/messages/message.ts'
import { type MailRecord, sortable } from '../actor-keys.ts'
import { builtIn } from '../actor-parts.ts'
import { Teller } from '../calling/teller.ts'
import type { Silo } from '../hosting/silo.ts'
import { messageJson } from '../wire.ts'
import { orderOfDirectEnding } from './direct-endings.ts'
import { hookOf } from './starts.ts'

/** Turns the endings of jobs and workflows started with `onEnd` into tells. A type that starts none runs no hook. */
export class EndingHooks {
  readonly #silo: Silo
  readonly #listening = new Set<WorkPort>()
  #teller: Teller | undefined
  #directCount = 0

  constructor(silo: Silo) {
    this.#silo = silo
  }

  viewChanged(): void {
    const { kind, view, signal, shutdown, parts } = this.#silo
    if (signal.aborted || shutdown !== undefined || parts.isStandIn === true) return
    for (const port of kind.ports) {
      if (this.#listening.has(port) || view.byKey?.has(kind.keys.owns(port.kind, port.name)) !== true)
        continue
      this.#listening.add(port)
      try {
        const shortcut =
          port.store === this.#silo.store ? (notice: Notice) => this.#directWrite(notice) : undefined
        const hook = detached(() =>
          port.listen(hookOf(kind), (notice, token) => this.#tell(notice, token), shortcut),
        )
        signal.addEventListener('abort', () => void hook.close())
      } catch (error) {
        void this.#silo.report("could not listen for the endings of actors' work", error)
      }
    }
  }

  async #tell(notice: Notice, token: number): Promise<void> {
    const tell = tellOf(notice, token)
    if (tell === undefined) return
    this.#teller ??= new Teller(this.#silo.parts)
    await this.#teller.store(tell.record, tell.order, { key: notice.key })
  }

  /** A write that puts the tell in the work's own last commit. That happens once, so it needs no idempotency key. */
  #directWrite(notice: Notice): ReturnType<Shortcut> {
    const { kind, view, store, limits } = this.#silo
    const tell = tellOf(notice, 0)
    if (tell === undefined || view.homes !== undefined || store.capabilities.sharded === true)
      return undefined
    const order = orderOfDirectEnding(notice, ++this.#directCount)
    const key = kind.keys.of('mail', this.#silo.partitionOf(tell.record.id), order)
    const value = Buffer.from(messageJson('input', tell.record))
    if (value.length > limits.valueBytesMax) return undefined
    return { compare: [isAbsent(kind.keys.homes)], then: [{ op: 'put', key, value }] }
  }
}

/** The endings of one start are delivered in order. The token sorts them, whichever hosts pass them on. */
function tellOf(notice: Notice, token: number): { record: MailRecord; order: string } | undefined {
  const { startedBy, owner, key } = notice
  if (startedBy === undefined) return undefined
  const record = {
    id: startedBy.id,
    method: builtIn.ended,
    input: { ...notice, token },
    from: owner?.start,
    traceparent: currentTraceparent(),
  }
  return { record, order: `${sortable(token)}.${key}` }
}
