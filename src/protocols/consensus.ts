/** The consensus protocols that can replicate a group's log. */
export const consensusProtocols = ['raft', 'paxos', 'zab', 'pbft'] as const
/** The consensus protocols that can replicate a group's log. */
export type ConsensusProtocol = (typeof consensusProtocols)[number]

export function isConsensusProtocol(name: unknown): name is ConsensusProtocol {
  return consensusProtocols.some((each) => each === name)
}

/** The optional features of a consensus protocol, beyond a replicated log and linearizable reads. */
export interface ProtocolCapabilities {
  /** Whether members can be added and removed while the group is running. */
  readonly reconfiguration: boolean
  /** Whether the group can have learners, which receive the log but do not vote. */
  readonly learners: boolean
  /** Whether a leader can serve reads under a lease, without a quorum. See `RaftOptions.leaseDriftMax`. */
  readonly leaseReads: boolean
  /** Whether leadership can be transferred to a chosen member. If not, the leader just steps down. */
  readonly transfer: boolean
  /**
   * Whether the protocol tolerates Byzantine members. It then needs a `Keyring`, and agrees on each snapshot.
   */
  readonly toleratesLiars: boolean
  /**
   * Whether each log entry is decided independently. If so, installing a snapshot keeps all later entries.
   */
  readonly independentSlots: boolean
}

const ofMajorities = {
  reconfiguration: true,
  learners: true,
  leaseReads: false,
  transfer: true,
  toleratesLiars: false,
  independentSlots: false,
} as const

export const protocolCapabilities: Readonly<Record<ConsensusProtocol, ProtocolCapabilities>> = {
  raft: { ...ofMajorities, leaseReads: true },
  paxos: { ...ofMajorities, independentSlots: true },
  zab: ofMajorities,
  pbft: {
    reconfiguration: false,
    learners: false,
    leaseReads: false,
    transfer: false,
    toleratesLiars: true,
    independentSlots: true,
  },
}

/** How many of so many voters may fail, or lie where the protocol tolerates that, while the group serves. */
export function faultsTolerated(protocol: ConsensusProtocol, voters: number): number {
  return Math.floor((voters - 1) / (protocolCapabilities[protocol].toleratesLiars ? 3 : 2))
}

/** Of any protocol of a group. */
export function mayHaveLiars(protocol: string | undefined): boolean {
  return isConsensusProtocol(protocol) && protocolCapabilities[protocol].toleratesLiars
}
