import { keepWatching } from '../../core/block/keep-watching.ts'
import type { Branches } from './branches.ts'
import type { Journal } from './journal.ts'
import { type Mail, mailRange } from './mailbox.ts'

type Waiter = (mail: Mail) => void

/** The branches of a saga that wait for a signal or for a child. */
export class MailWaits {
  readonly #journal: Journal
  readonly #branches: Branches
  /** By `signal NAME`, or by the id of a child's mail. */
  readonly #waiters = new Map<string, Set<Waiter>>()
  /** Mails of children that the history knows. Others are from before `continueAsNew` or a restart. */
  readonly #expected = new Set<string>()
  #isStale = true
  #isReading = false
  /** The pass whose watch is running. */
  #watched: unknown

  constructor(journal: Journal, branches: Branches) {
    this.#journal = journal
    this.#branches = branches
    for (const { child } of journal.record.steps)
      if (child && child.state !== 'ended') this.expect(child.mail)
  }

  expect(mail: string): void {
    this.#expected.add(mail)
  }

  /** Calls one of the two, unless the returned function is called first. */
  wait(topic: string, onMail: Waiter, dueMs?: number, onDue?: () => void): () => void {
    const waiters = this.#waiters.get(topic) ?? new Set()
    const end = (): void => {
      endTimer()
      if (waiters.delete(waiter) && waiters.size === 0) this.#waiters.delete(topic)
    }
    const waiter: Waiter = (mail) => {
      end()
      onMail(mail)
    }
    const endTimer = this.#branches.wait(dueMs, () => {
      end()
      onDue?.()
    })
    this.#waiters.set(topic, waiters.add(waiter))
    this.#isStale = true
    return end
  }

  /** Mail may have come. */
  refresh(): void {
    this.#isStale = true
    this.#branches.notify()
  }

  forget(): void {
    this.#waiters.clear()
  }

  /** See `BranchSources.takeMail`. */
  take(): 'taken' | 'none' | 'wait' {
    const { mailbox } = this.#journal
    if (this.#waiters.size === 0) return 'none'
    for (const [id, mail] of mailbox) {
      const [waiter] = this.#waiters.get(mail.signal === undefined ? id : `signal ${mail.signal}`) ?? []
      if (waiter === undefined && (mail.signal !== undefined || this.#expected.has(id))) continue
      if (mailbox.isFull) {
        void this.#branches.save()
        return 'wait'
      }
      mailbox.take(id, mail)
      waiter?.(mail)
      return 'taken'
    }
    if (!this.#isStale && !this.#isReading) return 'none'
    if (!this.#isReading) void this.#branches.busy(this.#read())
    return 'wait'
  }

  /** The job that comes with a mail waits for this pass to end, so a pass with a running step must look for itself. */
  watch(): void {
    const { over, onOver, runningSteps } = this.#branches
    const { parts, path } = this.#journal
    if (this.#waiters.size === 0 || runningSteps === 0 || this.#watched === over) return
    this.#watched = over
    const stop = new AbortController()
    onOver.add(() => stop.abort())
    void keepWatching({
      store: parts.store,
      world: parts.world,
      range: mailRange(path),
      signal: stop.signal,
      failure: 'could not watch for signals to a running workflow; retrying',
      onBatch: (batch) => {
        if (batch.kind !== 'events' || batch.events.some(({ type }) => type === 'put')) this.refresh()
      },
    })
  }

  async #read(): Promise<void> {
    this.#isStale = false
    this.#isReading = true
    // The end of the saga is given up if a signal overtakes a timeout. No result may be lost with it.
    await Promise.all([this.#journal.mailbox.read(), this.#branches.hasNews && this.#branches.save()])
    this.#isReading = false
  }
}
