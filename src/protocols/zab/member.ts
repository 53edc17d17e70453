import type { Random } from '../../core/contracts/world.ts'
import type { NodeId } from '../raft/types.ts'
import { decodeFrame } from './codec.ts'
import { isOlder, outranks } from './credentials.ts'
import { Election } from './election.ts'
import { Following } from './following.ts'
import { Leading } from './leading.ts'
import type { Notification } from './packets.ts'
import type { ZabCore } from './zab-core.ts'

/** A member looks for a leader, follows one, or leads. This class decides which, and gives each frame to that part. */
export class Member {
  readonly #core: ZabCore
  readonly #random: Random
  #part: Election | Following | Leading

  constructor(core: ZabCore, random: Random) {
    this.#core = core
    this.#random = random
    this.#part = new Election(core, random)
  }

  get following(): Following | undefined {
    return this.#part instanceof Following ? this.#part : undefined
  }

  get leading(): Leading | undefined {
    return this.#part instanceof Leading ? this.#part : undefined
  }

  get established(): Leading | undefined {
    return this.#core.role === 'leader' ? this.leading : undefined
  }

  get role(): string {
    const part = this.#part
    if (part instanceof Election) return 'looking'
    if (part instanceof Leading) return this.#core.role === 'leader' ? 'leader' : 'prospective leader'
    if (!part.isUpToDate) return 'synchronising'
    return this.#core.isVoter ? 'follower' : 'observer'
  }

  get nextDeadlineMs(): number {
    return this.#part.nextDeadlineMs
  }

  tick(): void {
    this.#part.tick()
  }

  /** Moves on where the present part has come to its end. */
  settle(): void {
    const part = this.#part
    if (part instanceof Following) {
      if (part.isHeir) this.#lead(true)
      else if (part.isOver) this.look()
    } else if (part instanceof Leading) {
      if (part.isOver()) this.look()
      else if (part.laterEpoch > 0) this.#renew(part)
    }
    if (this.#election?.isWon === true) this.#lead(false)
  }

  look(): void {
    this.#leave()
    this.#part = new Election(this.#core, this.#random)
    this.#part.tick()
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

  /** `epoch` is the sender's accepted epoch. Malformed bytes are dropped. */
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
    return this.#part instanceof Election ? this.#part : undefined
  }

  #notified(from: NodeId, epoch: number, notification: Notification): void {
    const { state } = notification
    const isOwnLeader = this.following?.leader === from
    if (state === 'looking' || state === 'observing') {
      // Followers of a working leader take no part in elections, so a member that comes back deposes nobody.
      if (isOwnLeader && epoch >= this.#core.term) this.look()
      this.#election?.receive(from, notification)
      if (state === 'looking') this.leading?.invite(from)
    } else if (isOwnLeader) this.following?.invited()
    else if (this.#acceptsInvitation(from, epoch, notification)) this.#follow(from)
  }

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
    this.#part = following
    following.connect()
  }

  #lead(isHeir: boolean, epochSeen = 0): void {
    this.#leave()
    this.#part = new Leading(this.#core, isHeir, epochSeen)
    this.#part.tick()
  }

  /** The leader succeeds itself in an epoch that every member can accept. */
  #renew({ state, laterEpoch }: Leading): void {
    if (this.#core.mayCampaign) this.#lead(state !== 'elected', laterEpoch)
    else this.look()
  }

  #leave(): void {
    this.leading?.end()
    this.#core.becomeFollower(this.#core.term, 0)
  }
}
