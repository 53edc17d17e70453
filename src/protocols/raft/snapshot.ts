import type { Core } from './core.ts'
import type { Message, NodeId, SnapshotMeta } from './types.ts'

type InstallSnapshot = Extract<Message, { type: 'installSnapshot' }>

/** Handles a snapshot chunk of the current term. A Raft follower takes it only if its log falls short (paper 7). */
export function acceptChunk(core: Core, message: InstallSnapshot): void {
  const { index, term } = message.snapshot
  core.heardFromLeader(message.from, message.round)
  // A snapshot covers only committed entries, and a log that has its last entry has them all.
  if (core.log.term(index) === term) core.commitTo(index)
  if (index > core.commitIndex) core.emit({ type: 'acceptSnapshot', message })
  else replyInstalled(core, message.from, message.transferId, index, message.round)
}

export function refuseStaleChunk(core: Core, message: InstallSnapshot): void {
  core.send(message.from, {
    type: 'installSnapshotReply',
    transferId: message.transferId,
    offset: 0,
    installed: false,
    index: message.snapshot.index,
    round: message.round,
  })
}

/** Finishes installing a durable snapshot, unless the log has overtaken it. The leader continues after it. */
export function completeInstall(core: Core, from: NodeId, transferId: number, snapshot: SnapshotMeta): void {
  if (snapshot.index > core.commitIndex) core.installSnapshot(snapshot)
  // The sender may no longer lead. Its successor finds this log's end by probing.
  if (core.leader === from && core.role === 'follower')
    replyInstalled(core, from, transferId, snapshot.index, core.heardRound)
}

function replyInstalled(core: Core, to: NodeId, transferId: number, index: number, round: number): void {
  core.send(to, { type: 'installSnapshotReply', transferId, offset: 0, installed: true, index, round }, index)
}
