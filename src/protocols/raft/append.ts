import { assert } from '../../core/base/assert.ts'
import type { Core } from './core.ts'
import type { Message } from './types.ts'

type AppendEntries = Extract<Message, { type: 'appendEntries' }>

/** A Raft follower's side of log replication (paper section 5.3). The message must be of the current term. */
export function acceptEntries(core: Core, message: AppendEntries): void {
  core.heardFromLeader(message.from, message.round)
  const lastNewIndex = message.prevLogIndex + message.entries.length
  if (lastNewIndex <= core.commitIndex) {
    // These entries are all committed here, so they match the leader's. They may even be compacted already.
    acknowledge(core, message, core.commitIndex)
    return
  }
  // Skip the committed entries. They need no comparison, and their terms may be compacted.
  const committedCount = Math.max(0, core.commitIndex - message.prevLogIndex)
  const prevLogIndex = message.prevLogIndex + committedCount
  const prevLogTerm =
    committedCount === 0 ? message.prevLogTerm : (message.entries[committedCount - 1]?.term ?? 0)
  if (core.log.term(prevLogIndex) !== prevLogTerm) {
    assert(prevLogIndex > core.commitIndex, 'committed entries agree (paper section 5.4.3)', {
      prevLogIndex,
      prevLogTerm,
      own: core.log.term(prevLogIndex),
    })
    refuse(core, message)
    return
  }
  let firstNew = committedCount
  while (firstNew < message.entries.length && isHeld(core, message, firstNew)) firstNew++
  if (firstNew < message.entries.length) {
    core.overwrite(firstNew === 0 ? message.entries : message.entries.slice(firstNew))
  }
  acknowledge(core, message, lastNewIndex)
  core.commitTo(Math.min(message.leaderCommit, lastNewIndex))
}

/** Refuses entries from the leader of an earlier term, which then learns that it is deposed. */
export function refuseStaleEntries(core: Core, message: AppendEntries): void {
  sendRefusal(core, message, 0, message.prevLogIndex)
}

function isHeld(core: Core, message: AppendEntries, position: number): boolean {
  const entry = message.entries[position]
  return entry !== undefined && core.log.term(entry.index) === entry.term
}

function acknowledge(core: Core, message: AppendEntries, matchIndex: number): void {
  // Answer a heartbeat at once with what is durable, so that confirming the leader never waits for this disk.
  const claimed =
    message.entries.length === 0 ? Math.min(matchIndex, core.durability.persistedIndex) : matchIndex
  // A commit announcement needs no reply. If the last reply was lost, the next round repeats it.
  const isRepeat = core.repeatsAnswer(message.round, claimed)
  if (isRepeat && message.entries.length === 0 && message.leaderCommit > core.commitIndex) return
  core.send(
    message.from,
    {
      type: 'appendEntriesReply',
      success: true,
      matchIndex: claimed,
      rejectedIndex: 0,
      conflictTerm: 0,
      conflictIndex: 0,
      round: message.round,
    },
    claimed,
  )
}

/** Refuses with a hint of where the logs may agree, so that the leader skips a term at a time (paper section 5.3). */
function refuse(core: Core, message: AppendEntries): void {
  const log = core.log
  const conflictTerm = log.term(message.prevLogIndex) ?? 0
  const conflictIndex = conflictTerm === 0 ? log.lastIndex + 1 : log.firstIndexOfTerm(conflictTerm)
  sendRefusal(core, message, conflictTerm, Math.max(conflictIndex, core.commitIndex + 1))
}

function sendRefusal(core: Core, message: AppendEntries, conflictTerm: number, conflictIndex: number): void {
  core.send(message.from, {
    type: 'appendEntriesReply',
    success: false,
    matchIndex: 0,
    rejectedIndex: message.prevLogIndex,
    conflictTerm,
    conflictIndex,
    round: message.round,
  })
}
