import type { Duration } from '../../core/base/duration.ts'
import { hostOf, hostPortForm } from '../../core/contracts/address.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { AlthingError, asAlthingError, invalidArgument, refusal } from '../../core/contracts/errors.ts'
import { abortedError } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { decodeSwimMessage, encodeSwimMessage } from '../../protocols/membership/message-codec.ts'
import { SwimRunner } from '../../protocols/membership/swim-runner.ts'
import type {
  MemberId,
  MemberState,
  MemberView,
  SwimEffect,
  SwimMessage,
  SwimStats,
} from '../../protocols/membership/types.ts'
import { checkDegraded, checkMemberAddress, checkTags } from '../../protocols/membership/validate-options.ts'
import { ChangeFeed } from './change-feed.ts'
import type { MembershipTransport } from './membership-transport.ts'
import { assertKnownOptions } from '../../core/contracts/known-options.ts'

/** The dependencies of a {@link Membership}. */
export interface MembershipDependencies {
  /** The runtime environment, such as `althing.world` or the result of `createNodeWorld`. */
  readonly world: Pick<World, 'clock' | 'timers' | 'random' | 'logger'>
  /** The transport to gossip over. Closing the membership closes it too. */
  readonly transport: MembershipTransport
}

/** Options for constructing a {@link Membership}. */
export interface MembershipOptions {
  /** A member's unique name in its group, of 1 to 128 bytes. It stays the same across restarts. */
  readonly id: MemberId
  /** Metadata that other members can see: up to 32 tags, totaling 400 bytes. Default: none. */
  readonly tags?: Readonly<Record<string, string>>
  /** How often to probe a peer, from 10 ms to 10 minutes. Use the same value on all members. Default: 1 s. */
  readonly probeInterval?: Duration
  /**
   * How long to wait for a reply before probing through other members. Keep it well above the round-trip
   * time. Default: half of `probeInterval`.
   */
  readonly probeTimeout?: Duration
  /**
   * A suspect has at least `suspicionAlpha * log10(members)` probe intervals to respond before it is declared
   * failed. Default: 5.
   */
  readonly suspicionAlpha?: number
  /** How many other members are asked to probe a peer that does not reply. Default: 3. */
  readonly indirectProbes?: number
  /** How long failed and departed members stay in the member list. Default: 24 hours. */
  readonly forgetAfter?: Duration
  /** The maximum group size. Further members are ignored. Default: 10,000. */
  readonly maxMembers?: number
}

/** Options for `Membership.join`. */
export interface WaitOptions {
  /** How long to wait for a member to reply. Default: 10 s. */
  readonly timeout?: Duration
  /** Cancels the call, which then rejects with `aborted`. */
  readonly signal?: AbortSignal
}

/** A change in the member list, as reported by `Membership.changes`. */
export type MembershipChange =
  /** `before` is `undefined` for a new member, and equals `member.state` if only its details changed. */
  | { readonly kind: 'changed'; readonly member: MemberView; readonly before: MemberState | undefined }
  /** A failed or departed member was dropped from the list after `forgetAfter`. */
  | { readonly kind: 'forgotten'; readonly id: MemberId }
  /** A process at `address` has the same ID. The newer one stops: this one if `hasEnded` is set. */
  | { readonly kind: 'conflict'; readonly address: string; readonly hasEnded: boolean }
  /** The reader fell behind and missed changes. `members` is the current list. */
  | { readonly kind: 'resync'; readonly members: readonly MemberView[] }

const waitMsDefault = 10_000
const maxSeeds = 256

/**
 * Tracks which processes in a group are alive, by gossip (SWIM with Lifeguard). It detects crashes within
 * seconds, and tells slow members from dead ones.
 *
 * Each member has its own view, and the sides of a network partition consider each other failed. Use a lock
 * or an election for exclusive work.
 *
 * @example
 * ```ts
 * import { Membership, openDatagramTransport } from 'althing/membership'
 *
 * const transport = await openDatagramTransport(world, { listen: '127.0.0.1:7947' })
 * const membership = new Membership({ world, transport }, { id: 'worker-2' })
 * await membership.join(['127.0.0.1:7946'])
 * console.log(membership.live().map(({ id }) => id))
 * ```
 */
export class Membership {
  readonly #world: MembershipDependencies['world']
  readonly #transport: MembershipTransport
  readonly #runner: SwimRunner
  readonly #feed: ChangeFeed<MembershipChange>
  readonly #pendingJoins = new Set<() => void>()
  readonly #lost = new AbortController()
  #closing: Promise<void> | undefined

  /** Starts a group of one; call {@link join} to find others. Throws `invalid-argument` for invalid options. */
  constructor({ world, transport }: MembershipDependencies, options: MembershipOptions) {
    assertKnownOptions(options, [
      'id',
      'tags',
      'probeInterval',
      'probeTimeout',
      'suspicionAlpha',
      'indirectProbes',
      'forgetAfter',
      'maxMembers',
    ])
    this.#world = world
    this.#transport = transport
    const probeIntervalMs = durationArgument('probeInterval', options.probeInterval ?? 1_000)
    const { suspicionAlpha, indirectProbes, forgetAfter, maxMembers } = options
    this.#feed = new ChangeFeed<MembershipChange>(() => ({ kind: 'resync', members: this.members() }))
    this.#runner = new SwimRunner({
      world,
      swim: {
        id: options.id,
        address: transport.address,
        tags: { ...options.tags },
        // The clock makes this higher than before a restart. If the clock went back, the member refutes the old one.
        incarnation: Math.max(1, Math.floor(world.clock.wallMs())),
        probeIntervalMs,
        probeTimeoutMs: durationArgument('probeTimeout', options.probeTimeout ?? probeIntervalMs / 2),
        messageBytesMax: transport.messageBytesMax,
        suspicionAlpha,
        indirectProbes,
        maxMembers,
        forgetMs: forgetAfter === undefined ? undefined : durationArgument('forgetAfter', forgetAfter),
      },
      send: (to, message) => transport.send(encodeSwimMessage(message), to),
      happened: (effect) => this.#onEffect(effect),
    })
    transport.handle((bytes, from) => this.#receive(bytes, from))
    const { address } = transport
    if (['0.0.0.0', '[::]'].includes(hostOf(address)) || transport.isAddress?.(address) === false)
      world.logger.log(
        'warn',
        'other machines cannot reach this member: set `advertise` to an address that they can connect to',
        { address },
      )
  }

  /** This member's own entry in the member list. */
  get self(): MemberView {
    return this.#runner.swim.self
  }

  /** Fires with `conflict` if an older process has the same `id`. This membership then closes. */
  get lost(): AbortSignal {
    return this.#lost.signal
  }

  /** Returns all known members, starting with this one. It includes those that recently failed or left. */
  members(): MemberView[] {
    return [this.self, ...this.#runner.swim.members()]
  }

  /** Returns the members that are alive, degraded, recovered or suspect, including this one. */
  live(): MemberView[] {
    return this.members().filter(({ state }) => state !== 'failed' && state !== 'left')
  }

  /** Returns the member with this ID, or `undefined` if it is unknown. */
  member(id: MemberId): MemberView | undefined {
    return id === this.self.id ? this.self : this.#runner.swim.member(id)
  }

  /** Counters of this member's gossip activity since it started. */
  get stats(): SwimStats {
    return this.#runner.swim.stats
  }

  /**
   * Streams changes to the member list until the membership closes. A reader that falls 1,024 changes behind
   * gets a `resync` with the full list.
   */
  changes(options: { readonly signal?: AbortSignal } = {}): AsyncIterableIterator<MembershipChange> {
    assertKnownOptions(options, ['signal'])
    return this.#feed.read(options.signal)
  }

  /**
   * Joins a group through up to 256 seed addresses, ignoring this member's own. It resolves when one replies,
   * or at once if there are none. The member list is complete a few probe intervals later. If this `id` is
   * known at another address, joining takes about 3 s longer.
   * @throws `timeout`, `aborted` or `closed`, though the group may have seen the request. Throws `conflict`
   * and closes if an older live process has the same `id`.
   */
  async join(addresses: readonly string[], options: WaitOptions = {}): Promise<void> {
    assertKnownOptions(options, ['timeout', 'signal'])
    const { timeout = waitMsDefault, signal } = options
    this.#assertOpen()
    if (typeof addresses === 'string') throw invalidArgument('addresses', addresses, 'a list')
    if (addresses.length > maxSeeds)
      throw invalidArgument('addresses', addresses.length, `at most ${maxSeeds}`)
    for (const address of addresses) checkMemberAddress('addresses', address)
    const timeoutMs = durationArgument('timeout', timeout)
    if (signal?.aborted === true) throw abortedError(signal)
    const others = addresses.filter((address) => address !== this.#transport.address)
    const unusable = others.find((address) => this.#transport.isAddress?.(address) === false)
    if (unusable !== undefined) throw invalidArgument('addresses', unusable, hostPortForm)
    if (others.length === 0) return
    const failure = await new Promise<AlthingError | undefined>((resolve) => {
      const settle = (error?: AlthingError): void => {
        timer.cancel()
        signal?.removeEventListener('abort', abort)
        this.#pendingJoins.delete(settle)
        resolve(error)
      }
      const timer = this.#world.timers.after(timeoutMs, () => settle(joinFailure('timeout', others)))
      const abort = (): void => settle(joinFailure('aborted', others))
      signal?.addEventListener('abort', abort)
      this.#pendingJoins.add(settle)
      this.#runner.step({ type: 'join', addresses: others })
    })
    if (failure === undefined) return this.#assertOpen()
    // An empty list makes the protocol stop trying the seeds.
    if (this.#pendingJoins.size === 0) this.#runner.step({ type: 'join', addresses: [] })
    throw failure
  }

  /** Replaces this member's tags. Throws `invalid-argument` if they exceed the limits, or `closed`. */
  setTags(tags: Readonly<Record<string, string>>): void {
    this.#assertOpen()
    checkTags(tags)
    this.#runner.step({ type: 'setTags', tags: { ...tags } })
  }

  /** Reports this member as degraded, with a reason of up to 100 bytes. Pass `undefined` to clear it. */
  setHealth(degraded: string | undefined): void {
    this.#assertOpen()
    checkDegraded(degraded ?? '')
    this.#runner.step({ type: 'setHealth', degraded: degraded ?? '' })
  }

  /** Announces a graceful departure and closes. Others see the state `left`. Safe to call more than once. */
  async leave(): Promise<void> {
    if (this.#closing === undefined) this.#runner.step({ type: 'leave' })
    await this.close()
  }

  /** Stops without notifying the group, which then sees this member as failed. Safe to call more than once. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.leave()
  }

  async #close(): Promise<void> {
    this.#runner.close()
    this.#feed.end()
    await this.#transport.close()
    for (const settle of [...this.#pendingJoins]) settle()
  }

  #receive(bytes: Uint8Array, from: string): void {
    let message: SwimMessage
    try {
      message = decodeSwimMessage(bytes)
    } catch (error) {
      this.#world.logger.log('debug', 'ignored a malformed membership message', {
        from,
        reason: asAlthingError(error).message,
      })
      return
    }
    this.#runner.step({ type: 'receive', message, replyTo: from })
  }

  #onEffect(effect: Exclude<SwimEffect, { type: 'send' }>): void {
    switch (effect.type) {
      case 'changed':
        this.#feed.push({ kind: 'changed', member: effect.member, before: effect.before })
        return
      case 'forgotten':
        this.#feed.push({ kind: 'forgotten', id: effect.id })
        return
      case 'conflict':
        this.#onConflict(effect)
        return
      case 'joined':
        for (const settle of [...this.#pendingJoins]) settle()
        return
      case 'leaveTold':
        return
    }
  }

  #onConflict({ address, yields }: Extract<SwimEffect, { readonly type: 'conflict' }>): void {
    const { id } = this.self
    this.#world.logger.log(
      'error',
      'two processes joined with the same member id, so the newer one leaves the group; give each process its own id',
      { member: id, address, whatEnds: yields ? 'this one' : 'the other' },
    )
    this.#feed.push({ kind: 'conflict', address, hasEnded: yields })
    if (!yields) return
    const message = `this member has stopped, because an older process at ${address} uses the same id "${id}"`
    this.#lost.abort(refusal('conflict', message, { id, address }))
    void this.close()
  }

  #assertOpen(): void {
    if (this.#closing !== undefined) throw this.#closedError()
  }

  #closedError(): AlthingError {
    return this.#lost.signal.aborted
      ? (this.#lost.signal.reason as AlthingError)
      : refusal('closed', 'the membership is closed')
  }
}

function joinFailure(code: 'timeout' | 'aborted', addresses: readonly string[]): AlthingError {
  const shown = addresses.slice(0, 3).join(', ')
  return new AlthingError(code, `could not join the group: no member has answered at ${shown}`, {
    outcome: 'unknown',
  })
}
