import { eachWithAnySignal } from '../../../core/base/any-signal.ts'
import { sharedAbortController } from '../../../core/base/shared-abort.ts'
import { AlthingError, asAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { abortedError, untilAborted } from '../../../core/contracts/waiting.ts'
import type { Timer, World } from '../../../core/contracts/world.ts'
import type {
  ElectionEffect,
  ElectionEvent,
  ElectionMachine,
  ElectionState,
} from '../../../protocols/election/types.ts'
import { Conflated } from '../../../core/block/conflated.ts'
import type { Addressed, ElectionTransport } from './election-transport.ts'
import {
  type ElectedTerm,
  type Elector,
  type ElectorAlgorithm,
  electorGuarantees,
  type ElectorGuarantees,
  type ElectorLeader,
} from './elector-types.ts'
import { MachineTerm } from './machine-term.ts'
import type { SavedState } from './saved-state.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'

export interface MachineElectorParts<Message extends Addressed> {
  readonly world: World
  readonly algorithm: Exclude<ElectorAlgorithm, 'lock'>
  readonly id: number
  /** After a leader has been silent for this long, the others may have elected a successor. */
  readonly maxSilenceMs: number
  readonly heartbeatMs: number
  readonly machine: ElectionMachine<Message>
  readonly savedState: SavedState | undefined
}

/** An {@link Elector} that drives a pure election state machine (Bully, ring or Raft), and performs its effects. */
export class MachineElector<Message extends Addressed> implements Elector {
  readonly #parts: MachineElectorParts<Message>
  readonly #leaders = new Conflated<ElectorLeader | undefined>()
  readonly #effects: ElectionEffect<Message>[] = []
  readonly #ended = sharedAbortController()
  #transport: ElectionTransport<Message> | undefined
  #isPerforming = false
  #performing: Promise<void> = Promise.resolve()
  #timer: Timer | undefined
  #pendingCampaign: PromiseWithResolvers<ElectedTerm> | undefined
  #currentTerm: MachineTerm | undefined
  #campaigns = 0
  #endError: AlthingError | undefined

  constructor(parts: MachineElectorParts<Message>) {
    this.#parts = parts
    this.#leaders.set(undefined)
  }

  get algorithm(): ElectorAlgorithm {
    return this.#parts.algorithm
  }

  get guarantees(): ElectorGuarantees {
    return electorGuarantees[this.algorithm]
  }

  get node(): string {
    return String(this.#parts.id)
  }

  get leader(): ElectorLeader | undefined {
    return this.#leaders.latest
  }

  async start(transport: ElectionTransport<Message>): Promise<void> {
    this.#transport = transport
    await transport.start()
    this.step({ type: 'tick' })
  }

  /** Feeds one event to the machine, and performs the effects that it returns. */
  step(event: ElectionEvent<Message>): void {
    if (this.#endError !== undefined) return
    const nowMs = this.#parts.world.clock.monotonicMs()
    try {
      if (this.#currentTerm !== undefined && !this.#currentTerm.isLeader) this.#loseAfterPause(nowMs)
      this.#effects.push(...this.#parts.machine.step(event, nowMs))
    } catch (error) {
      this.#fail(asAlthingError(error))
      return
    }
    if (!this.#isPerforming) this.#performing = this.#perform()
    this.#setTimer()
  }

  async campaign(options: { readonly signal?: AbortSignal } = {}): Promise<ElectedTerm> {
    assertKnownOptions(options, ['signal'])
    const { signal } = options
    if (signal?.aborted === true) throw abortedError(signal)
    if (this.#endError !== undefined) throw this.#endError
    if (this.#pendingCampaign !== undefined || this.#currentTerm !== undefined)
      throw refusal('conflict', 'this node is already a candidate or the leader')
    const waiting = Promise.withResolvers<ElectedTerm>()
    this.#pendingCampaign = waiting
    this.#campaigns++
    this.step({ type: 'setEligible', eligible: true })
    this.#takeTerm(this.#parts.machine.state)
    try {
      return await untilAborted(waiting.promise, signal)
    } catch (error) {
      if (this.#pendingCampaign === waiting) this.#withdraw()
      // This node won just as the signal fired, and no caller would ever resign that term.
      else void waiting.promise.then((term) => term.resign()).catch(() => {})
      throw error
    }
  }

  observe(options: { readonly signal?: AbortSignal } = {}): AsyncIterable<ElectorLeader | undefined> {
    assertKnownOptions(options, ['signal'])
    return eachWithAnySignal([options.signal, this.#ended.signal], (over) => {
      const seen = new Conflated<ElectorLeader | undefined>()
      const stop = this.#leaders.subscribe((leader) => seen.set(leader))
      const end = (): void => {
        stop()
        seen.end()
      }
      if (over.aborted) end()
      else over.addEventListener('abort', end, { once: true })
      return seen
    })
  }

  async close(): Promise<void> {
    if (this.#endError === undefined) {
      // Announce the withdrawal if possible, so that the others need not wait for a timeout.
      this.#currentTerm?.end()
      this.#currentTerm = undefined
      this.step({ type: 'setEligible', eligible: false })
      this.#fail(refusal('closed', 'the elector was closed'))
    }
    await this.#transport?.close()
    // The folder must stay locked while a write to it is in flight.
    await this.#performing
    await this.#parts.savedState?.close()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close()
  }

  /** Performs the queued effects in order. Later effects wait for a disk write. */
  async #perform(): Promise<void> {
    this.#isPerforming = true
    try {
      for (let effect = this.#effects.shift(); effect !== undefined; effect = this.#effects.shift()) {
        if (effect.type === 'send') this.#transport?.send(effect.message)
        else if (effect.type === 'stateChanged') this.#stateChanged(effect)
        else {
          await this.#parts.savedState?.save(effect.state)
          this.step({ type: 'persisted', sequence: effect.sequence })
        }
      }
    } catch (error) {
      this.#fail(asAlthingError(error))
    } finally {
      this.#isPerforming = false
    }
  }

  #stateChanged(state: ElectionState): void {
    const { term, leader } = state
    if (this.#currentTerm !== undefined && (state.role !== 'leader' || term !== this.#currentTerm.term)) {
      const message = `node ${this.node} is no longer the leader: the election result has changed`
      this.#currentTerm.lose(new AlthingError('lost', message))
      this.#currentTerm = undefined
    }
    const newLeader = leader === 0 ? undefined : { node: String(leader), term }
    const last = this.#leaders.latest
    if (last?.node !== newLeader?.node || last?.term !== newLeader?.term) this.#leaders.set(newLeader)
    this.#takeTerm(state)
  }

  /** Resolves the pending campaign if this node has won. */
  #takeTerm({ role, term }: ElectionState): void {
    const { machine, world, heartbeatMs, maxSilenceMs } = this.#parts
    const waiting = this.#pendingCampaign
    // The performed effects and the machine must agree, so that the term is durable and still current.
    const isDurable = role === 'leader' && this.leader?.term === term && this.leader.node === this.node
    const isStillLeader = machine.state.role === 'leader' && machine.state.term === term
    if (waiting === undefined || !isDurable || !isStillLeader) return
    this.#pendingCampaign = undefined
    const campaign = this.#campaigns
    this.#currentTerm = new MachineTerm({
      node: this.node,
      term,
      // A leader's next deadline is its next heartbeat, so its last one went out `heartbeatMs` before that.
      isCurrent: () => world.clock.monotonicMs() < machine.nextDeadlineMs - heartbeatMs + maxSilenceMs,
      // A node that has lost its term is still a candidate. But resigning an old term must not end a later campaign.
      resign: () => {
        if (campaign === this.#campaigns) this.#withdraw()
      },
    })
    waiting.resolve(this.#currentTerm)
  }

  #withdraw(): void {
    this.#currentTerm = undefined
    this.#pendingCampaign = undefined
    this.step({ type: 'setEligible', eligible: false })
  }

  /** Ends the term after a pause of this process, before any other event. The others may have a new leader by now. */
  #loseAfterPause(nowMs: number): void {
    const message = `node ${this.node} was paused for so long that the others may have elected another leader`
    this.#currentTerm?.lose(new AlthingError('lost', message, { details: { cause: 'event-loop-blocked' } }))
    this.#currentTerm = undefined
    this.#effects.push(...this.#parts.machine.step({ type: 'suspect' }, nowMs))
  }

  #setTimer(): void {
    this.#timer?.cancel()
    if (this.#endError !== undefined) return
    const { world, machine } = this.#parts
    const delayMs = machine.nextDeadlineMs - world.clock.monotonicMs()
    if (delayMs === Number.POSITIVE_INFINITY) return
    this.#timer = world.timers.after(Math.max(0, delayMs), () => this.step({ type: 'tick' }))
  }

  /** Stops the elector for good: its term, its pending campaign and its observers end. */
  #fail(error: AlthingError): void {
    if (this.#endError !== undefined) return
    this.#endError = error
    this.#timer?.cancel()
    const message = `this node has stopped taking part in the election: ${error.message}`
    this.#currentTerm?.lose(new AlthingError('lost', message, { cause: error }))
    this.#currentTerm = undefined
    this.#pendingCampaign?.reject(error)
    this.#pendingCampaign = undefined
    this.#leaders.set(undefined)
    this.#ended.abort()
  }
}
