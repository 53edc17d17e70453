import { eachWithAnySignal, withAnySignal } from '../../../core/base/any-signal.ts'
import type { Duration } from '../../../core/base/duration.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { Leadership } from '../election-types.ts'
import type { ElectionService } from '../election.ts'
import { type ElectedTerm, type Elector, electorGuarantees, type ElectorLeader } from './elector-types.ts'

export interface LockElectorOptions {
  /** The service that runs the election, usually `althing.elections`. */
  readonly elections: ElectionService
  /** The election's name. */
  readonly election: string
  /** The name under which others see this node as the leader. */
  readonly node: string
  /** The TTL of the candidate's lease. A dead leader is replaced within about this time. Default `'10s'`. */
  readonly ttl?: Duration
}

/** An {@link Elector} that uses the store's leased election, `ElectionService`. */
export class LockElector implements Elector {
  readonly algorithm = 'lock'
  readonly guarantees = electorGuarantees.lock
  readonly #options: LockElectorOptions
  readonly #closing = new AbortController()
  readonly #following: Promise<void>
  #leader: ElectorLeader | undefined
  #held: Leadership | undefined
  #isCampaigning = false

  constructor(options: LockElectorOptions) {
    this.#options = options
    this.#following = this.#follow()
  }

  get node(): string {
    return this.#options.node
  }

  get leader(): ElectorLeader | undefined {
    return this.#leader
  }

  async campaign({ signal }: { readonly signal?: AbortSignal } = {}): Promise<ElectedTerm> {
    const closing = this.#closing.signal
    if (closing.aborted) throw closing.reason
    if (this.#isCampaigning || this.#held?.isLeader === true)
      throw refusal('conflict', 'this node is already a candidate or the leader')
    this.#isCampaigning = true
    try {
      const { elections, election, node, ttl } = this.#options
      const leadership = await withAnySignal([signal, closing], (either) =>
        elections.campaign(election, { candidate: node, value: node, signal: either, ttl }),
      )
      this.#held = leadership
      return termOf(leadership)
    } catch (error) {
      throw closing.aborted && signal?.aborted !== true ? closing.reason : error
    } finally {
      this.#isCampaigning = false
    }
  }

  async *observe(options: { readonly signal?: AbortSignal } = {}): AsyncGenerator<ElectorLeader | undefined> {
    const { elections, election } = this.#options
    const closing = this.#closing.signal
    const states = eachWithAnySignal([options.signal, closing], (either) =>
      elections.observe(election, { signal: either }),
    )
    for await (const { leader } of states)
      yield leader === undefined ? undefined : { node: leader.candidate, term: leader.term }
  }

  async close(): Promise<void> {
    if (this.#closing.signal.aborted) return
    this.#closing.abort(refusal('closed', 'the elector was closed'))
    await this.#held?.resign().catch(() => {})
    await this.#following
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  async #follow(): Promise<void> {
    try {
      for await (const leader of this.observe()) this.#leader = leader
    } catch {
      // The store has failed for good. Campaigns and observers get that error themselves.
    }
    this.#leader = undefined
  }
}

function termOf(leadership: Leadership): ElectedTerm {
  const resign = (): Promise<void> => leadership.resign()
  return {
    node: leadership.candidate,
    term: leadership.term,
    lost: leadership.lost,
    get isLeader() {
      return leadership.isLeader
    },
    resign,
    [Symbol.asyncDispose]: resign,
  }
}
