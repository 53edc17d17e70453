import { frameKinds } from '../../protocols/zab/codec.ts'
import { makeZab } from '../../protocols/zab/zab.ts'
import type { Subject } from './subject.ts'
import { ZabInvariants } from './zab-invariants.ts'

/** Zab in the consensus simulator, with its own invariants. */
export const zabSubject: Subject = {
  sizes: [1, 2, 3, 3, 3, 4, 5, 5],
  setUp: (setting) => {
    const invariants = new ZabInvariants(setting)
    return { make: makeZab, check: (step) => invariants.check(step) }
  },
  kindOf: (message) =>
    message.type === 'protocol' ? (frameKinds[message.data[0] ?? -1] ?? 'malformed') : message.type,
}
