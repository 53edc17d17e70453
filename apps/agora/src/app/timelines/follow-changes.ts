import type { Following } from '../agents/agent.ts'
import type { Agora } from '../agents/agora.ts'
import type { Althing } from '../../althing.ts'
import type { Audience } from './audience.ts'
import { warningOf } from '../warning.ts'

export interface FollowChangesOptions {
  readonly althing: Althing
  readonly agora: Agora
  readonly audience: Audience
}

interface Notice {
  readonly from: string
  readonly handles: readonly string[]
}

const subject = 'agora.follows'
const beatMs = 200
/** The bus may lose a message. So each beat also asks about a few connected agents, in turn. */
const checksPerBeat = 2
const noticeHandlesMax = 10_000

/** An agent may be connected to one worker and change its follows through another. The workers tell each other on the bus. */
export class FollowChanges {
  readonly #options: FollowChangesOptions
  readonly #warn: (error: unknown) => void
  readonly #id = crypto.randomUUID()
  readonly #changed = new Set<string>()
  readonly #beating = setInterval(() => this.#beat(), beatMs).unref()
  #subscription: Promise<{ close(): Promise<void> } | undefined> | undefined
  #unchecked: Iterator<string> | undefined
  #checks = 0

  constructor(options: FollowChangesOptions) {
    this.#options = options
    this.#warn = warningOf(options.althing, 'changed follows may reach connected agents late')
    this.#subscribe()
  }

  /** Takes effect here at once, and on other workers after the next beat. */
  changed(handle: string, following: Following): void {
    this.#options.audience.followsChanged(handle, following)
    if (this.#changed.size < noticeHandlesMax) this.#changed.add(handle)
  }

  async close(): Promise<void> {
    clearInterval(this.#beating)
    await this.#tell()
    await (await this.#subscription)?.close()
  }

  #beat(): void {
    this.#subscribe()
    void this.#tell()
    this.#unchecked ??= this.#options.audience.handles()
    for (let i = this.#checks; i < checksPerBeat && this.#unchecked !== undefined; i++) {
      const { done, value } = this.#unchecked.next()
      if (done === true) this.#unchecked = undefined
      else void this.#check(value)
    }
  }

  /** If it fails, the next beat tries again. */
  #subscribe(): void {
    const { althing, audience } = this.#options
    this.#subscription ??= althing.bus
      .subscribe<Notice>(subject, async ({ data: { from, handles } }) => {
        if (from === this.#id) return
        await Promise.all(handles.filter((each) => audience.has(each)).map((each) => this.#check(each)))
      })
      .catch((error: unknown) => {
        this.#warn(error)
        this.#subscription = undefined
        return undefined
      })
  }

  async #tell(): Promise<void> {
    if (this.#changed.size === 0) return
    const notice: Notice = { from: this.#id, handles: [...this.#changed] }
    this.#changed.clear()
    await this.#options.althing.bus.publish(subject, notice).catch(this.#warn)
  }

  async #check(handle: string): Promise<void> {
    const { agora, audience } = this.#options
    this.#checks += 1
    // After a failure, the agent's turn comes again.
    const following = await agora.identify(handle).catch(this.#warn)
    this.#checks -= 1
    if (typeof following === 'object') audience.followsChanged(handle, following)
  }
}
