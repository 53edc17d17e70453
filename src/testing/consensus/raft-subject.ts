import { Raft } from '../../protocols/raft/raft.ts'
import type { Subject } from './subject.ts'

/** Raft in the consensus simulator. Its own invariants are checked in the simulation of the whole store. */
export const raftSubject: Subject = {
  sizes: [1, 2, 3, 3, 3, 4, 5, 5],
  setUp: () => ({ make: (...start) => new Raft(...start) }),
  kindOf: ({ type }) => type,
}
