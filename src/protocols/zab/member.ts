import type { Random } from '../../core/contracts/world.ts'
import type { NodeId } from '../raft/types.ts'
import { decodeFrame } from './codec.ts'
import { isOlder, outranks } from './credentials.ts'
import { Election } from './election.ts'
import { Following } from './following.ts'
import { Leading } from './leading.ts'
import type { Notification } from './packets.ts'
import type { ZabCore } from './zab-core.ts'

/** A Zab member's role: it looks for a leader, follows one, or leads. This class switches roles, and routes frames. */
export class Member {
  readonly #core: ZabCore
  readonly #random: Random
  #activity: Election | Following | Leading

  constructor(core: ZabCore, random: Random) {
    this.#core = core
    this.#random = random
    this.#activity = new Election(core, random)
  }

  get following(): Following | undefined {
    return this.#activity instanceof Following ? this.#activity : undefined
  }

  get leading(): Leading | undefined {
    return this.#activity instanceof Leading ? this.#activity : undefined
  }

  /** The leadership, once a quorum has acknowledged its epoch. */
  get established(): Leading | undefined {
    return this.#core.role === 'leader' ? this.leading : undefined
  }

  get role(): string {
    const activity = this.#activity
    if (activity instanceof Election) return 'looking'
    if (activity instanceof Leading) return this.#core.role === 'leader' ? 'leader' : 'prospective leader'
    if (!activity.isUpToDate) return 'synchronising'
    return this.#core.isVoter ? 'follower' : 'observer'
  }

  get nextDeadlineMs(): number {
    return this.#activity.nextDeadlineMs
  }

  tick(): void {
    this.#activity.tick()
  }

  /** Switches roles if the current one has ended. */
  settle(): void {
    const activity = this.#activity
    if (activity instanceof Following) {
      if (activity.isHeir) this.#lead(true)
      else if (activity.isOver) this.look()
    } else if (activity instanceof Leading) {
      if (activity.isOver()) this.look()
      else if (activity.laterEpoch > 0) this.#renew(activity)
    }
    if (this.#election?.isWon === true) this.#lead(false)
  }

  /** Starts looking for a leader. */
  look(): void {
    this.#leave()
    this.#activity = new Election(this.#core, this.#random)
    this.#activity.tick()
  }

  peerUnreachable(peer: NodeId, isGone: boolean): void {
    this.leading?.learners.handler(peer)?.close()
    if (!isGone) return
    if (this.following?.leader === peer) this.look()
    else this.#election?.peerGone(peer)
  }

  peerReachable(peer: NodeId): void {
    this.#election?.peerReachable(peer)
    this.leading?.invite(peer)
  }

  /** Handles a frame. `epoch` is the sender's accepted epoch. Malformed bytes are dropped. */
  receive(from: NodeId, epoch: number, data: Uint8Array): void {
    const frame = decodeFrame(data)
    if (frame === undefined) return
    const { leading } = this
    const following = this.following?.leader === from ? this.following : undefined
    switch (frame.kind) {
      case 'NOTIFICATION':
        return this.#notified(from, epoch, frame)
      case 'CEPOCH':
        return leading?.connected(from, epoch, frame.nonce)
      case 'NEWEPOCH':
        return following?.newEpoch(epoch, frame.nonce, frame.session)
      case 'CLOSE':
        leading?.closed(from, epoch, frame.session)
        return following?.closed(epoch, frame.session)
      default: {
        const isKnown = leading?.receive(from, epoch, frame) ?? following?.receive(epoch, frame) ?? false
        if (!isKnown) this.#core.post(from, { kind: 'CLOSE', session: frame.session }, epoch)
      }
    }
  }

  get #election(): Election | undefined {
    return this.#activity instanceof Election ? this.#activity : undefined
  }

  #notified(from: NodeId, epoch: number, notification: Notification): void {
    const { state } = notification
    const isOwnLeader = this.following?.leader === from
    if (state === 'looking' || state === 'observing') {
      // Followers of a working leader take no part in elections, so a returning member cannot depose it.
      if (isOwnLeader && epoch >= this.#core.term) this.look()
      this.#election?.receive(from, notification)
      if (state === 'looking') this.leading?.invite(from)
    } else if (isOwnLeader) this.following?.invited()
    else if (this.#acceptsInvitation(from, epoch, notification)) this.#follow(from)
  }

  /** Whether to follow `from`. A member that has a leader, or tries to lead, yields only to a stronger claim. */
  #acceptsInvitation(from: NodeId, epoch: number, invitation: Notification): boolean {
    const { term, asCandidate } = this.#core
    const { leading } = this
    const isLooking = this.#election !== undefined
    if (invitation.state === 'leading')
      return isLooking || (leading?.state === 'heir' ? epoch > term : epoch >= term)
    if (isOlder(invitation, asCandidate)) return false
    if (isLooking) return true
    if (leading?.hasEpoch === false) return outranks({ id: from, ...invitation }, asCandidate)
    return invitation.state === 'heir' && epoch >= term
  }

  #follow(leader: NodeId): void {
    this.#leave()
    const following = new Following(this.#core, this.#random, leader)
    this.#activity = following
    following.connect()
  }

  #lead(isHeir: boolean, epochSeen = 0): void {
    this.#leave()
    this.#activity = new Leading(this.#core, isHeir, epochSeen)
    this.#activity.tick()
  }

  /** Leads again in a later epoch, which every member can accept. */
  #renew({ state, laterEpoch }: Leading): void {
    if (this.#core.mayCampaign) this.#lead(state !== 'elected', laterEpoch)
    else this.look()
  }

  #leave(): void {
    this.leading?.end()
    this.#core.becomeFollower(this.#core.term, 0)
  }
}
