import type { Member } from '../transport/peer-transport.ts'

/** For this long after a node could not serve, it is troubled: it is tried only after the others. */
export const troubleMs = 2_000

/**
 * The addresses that a client knows: those it was configured with, and the newest member list from any node. It
 * decides the order in which to try them, and opens no connections itself.
 */
export class KnownEndpoints {
  readonly #configured: readonly string[]
  #members: readonly Member[] = []
  #version = -1
  /** Configured addresses that belonged to a member that has since left. */
  readonly #retired = new Set<string>()
  readonly #troubledAtMs = new Map<string, number>()
  #leader = 0

  constructor(configured: readonly string[]) {
    this.#configured = [...new Set(configured)]
  }

  /** The leader's member ID, or 0 if it is unknown. */
  get leader(): number {
    return this.#leader
  }

  /** Whether the cluster has only one member. */
  get isAlone(): boolean {
    return this.#members.length === 1
  }

  get leaderAddress(): string | undefined {
    return this.addressOf(this.#leader)
  }

  addressOf(id: number): string | undefined {
    return this.#members.find((member) => member.id === id)?.address
  }

  /** Whether `address` is worth a connection: a member has it, or it was configured and may be a member's alias. */
  isWanted(address: string): boolean {
    if (this.#members.some((member) => member.address === address)) return true
    return this.#configured.includes(address) && !this.#retired.has(address)
  }

  /** All addresses in the order to try: healthy members, troubled members, then the other configured ones. */
  inOrder(nowMs: number): string[] {
    const members = this.#members.map((member) => member.address)
    const configured = this.#configured.filter((address) => !members.includes(address))
    // The sort is stable, so healthy members keep their order. A healthy leader moves to the front.
    const leaderAddress = this.leaderAddress
    const byTrouble = (a: string, b: string): number =>
      this.troubleAtMs(a, nowMs) - this.troubleAtMs(b, nowMs)
    const ordered = members.toSorted(byTrouble)
    if (leaderAddress !== undefined && !this.isTroubled(leaderAddress, nowMs)) {
      ordered.splice(ordered.indexOf(leaderAddress), 1)
      ordered.unshift(leaderAddress)
    }
    return [...ordered, ...configured.toSorted(byTrouble)]
  }

  /** Adopts a member list unless it is outdated, and returns whether it changed. `version` is its log index, or 0. */
  learn(members: readonly Member[], version: number): boolean {
    if (members.length === 0 || version < this.#version) return false
    this.#version = version
    if (sameMembers(members, this.#members)) return false
    for (const { address } of this.#members)
      if (this.#configured.includes(address)) this.#retired.add(address)
    for (const { address } of members) this.#retired.delete(address)
    this.#members = [...members]
    return true
  }

  /** Records the leader that the node at `address` names. "No leader" (0) is believed only from the leader itself. */
  leaderIs(leader: number, address: string): void {
    if (leader === 0 && this.leaderAddress !== address) return
    this.#leader = leader
  }

  troubled(address: string, nowMs: number): void {
    this.#troubledAtMs.set(address, nowMs)
    if (this.leaderAddress === address) this.#leader = 0
  }

  isTroubled(address: string, nowMs: number): boolean {
    return this.troubleAtMs(address, nowMs) > -Infinity
  }

  /** When the address last failed to serve, or `-Infinity` if that was not recent. */
  troubleAtMs(address: string, nowMs: number): number {
    const atMs = this.#troubledAtMs.get(address)
    if (atMs === undefined) return -Infinity
    if (nowMs - atMs < troubleMs) return atMs
    this.#troubledAtMs.delete(address)
    return -Infinity
  }
}

function sameMembers(a: readonly Member[], b: readonly Member[]): boolean {
  return (
    a.length === b.length && a.every(({ id, address }, i) => b[i]?.id === id && b[i]?.address === address)
  )
}
