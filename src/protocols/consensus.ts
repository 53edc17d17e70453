/** The consensus protocols that can replicate a group's log. */
export const consensusProtocols = ['raft', 'paxos', 'zab', 'pbft'] as const
/** The consensus protocols that can replicate a group's log. */
export type ConsensusProtocol = (typeof consensusProtocols)[number]

export function isConsensusProtocol(name: unknown): name is ConsensusProtocol {
  return consensusProtocols.some((protocol) => protocol === name)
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
  /** Whether the protocol tolerates Byzantine members. It then needs a `Keyring`, and agrees on each snapshot. */
  readonly toleratesLiars: boolean
  /** Whether each log entry is decided independently. If so, installing a snapshot keeps all later entries. */
  readonly independentSlots: boolean
}

const majorityDefaults = {
  reconfiguration: true,
  learners: true,
  leaseReads: false,
  transfer: true,
  toleratesLiars: false,
  independentSlots: false,
} as const

export const protocolCapabilities: Readonly<Record<ConsensusProtocol, ProtocolCapabilities>> = {
  raft: { ...majorityDefaults, leaseReads: true },
  paxos: { ...majorityDefaults, independentSlots: true },
  zab: majorityDefaults,
  pbft: {
    reconfiguration: false,
    learners: false,
    leaseReads: false,
    transfer: false,
    toleratesLiars: true,
    independentSlots: true,
  },
}

/** How many voters may fail while the group keeps serving. Under PBFT, a failure may be Byzantine. */
export function faultsTolerated(protocol: ConsensusProtocol, voters: number): number {
  return Math.floor((voters - 1) / (protocolCapabilities[protocol].toleratesLiars ? 3 : 2))
}

/** Whether a group's protocol, which need not be a consensus protocol, tolerates Byzantine members. */
export function mayHaveLiars(protocol: string | undefined): boolean {
  return isConsensusProtocol(protocol) && protocolCapabilities[protocol].toleratesLiars
}
