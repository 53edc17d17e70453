import type { MakeMachine } from '../machine.ts'
import { Raft } from './raft.ts'

export const makeRaft: MakeMachine = (...start) => new Raft(...start)
