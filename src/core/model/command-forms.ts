import type { BinaryReader, BinaryWriter } from '../contracts/binary.ts'

/** What a field can hold. */
interface FieldValues {
  readonly uint: number
  readonly uints: readonly number[]
  readonly text: string
}

/** In the order in which they are written. */
export type Fields = Readonly<Record<string, keyof FieldValues>>
export type ValuesOf<Of extends Fields> = { readonly [Name in keyof Of]: FieldValues[Of[Name]] }

interface CommandForm {
  /** In the log, and of the reply in a snapshot, which keeps those of sessions. */
  readonly codes: readonly [command: number, reply: number]
  /** The oldest format of the log that has the command (default 1): members that read only that one can read it. */
  readonly format?: 2
  readonly fields: Fields
  readonly reply: Fields
}
type CommandForms = Readonly<Record<string, CommandForm>>

/**
 * The commands of the store besides `txn`, which has a form of its own. The codecs of log, snapshots and wire follow from this: a new command is an entry here, what
 * {@link StoreModel} does for it, and who may send it. Codes and the order of fields are for ever.
 *
 * These are of clients, each with a `SessionStamp`. Their numbers are at least 1.
 */
export const mutationForms = {
  grantLease: { codes: [3, 2], fields: { ttlMs: 'uint' }, reply: { lease: 'uint', ttlMs: 'uint' } },
  revokeLease: { codes: [4, 3], fields: { lease: 'uint' }, reply: { revision: 'uint' } },
  compact: { codes: [5, 5], fields: { revision: 'uint' }, reply: { compactRevision: 'uint' } },
  closeSession: { codes: [6, 7], fields: {}, reply: {} },
} as const satisfies CommandForms

/** These have no stamp: repeated, they do no harm. Only the cluster itself sends them, but for `openSession`. */
export const unstampedForms = {
  /** Its id is the reply. `ownerKey` (random, chosen by the client) makes a repeated opening return the same session. */
  openSession: { codes: [0, 6], fields: { ownerKey: 'text' }, reply: { session: 'uint' } },
  /** Leases whose time has run out by the clock of the node that measures. Those that are gone already are passed over. */
  expireLeases: { codes: [1, 4], fields: { leases: 'uints' }, reply: { revision: 'uint', expired: 'uints' } },
  /** Sets the quota; 0: the default of the node that leads. It decides no reply of the model: the leader keeps it (`docs/decisions/0014-size-follows-from-the-state.md`). */
  setQuota: { codes: [7, 8], format: 2, fields: { bytes: 'uint' }, reply: { quotaBytes: 'uint' } },
  /** Changes nothing. The reply is the `StateHash` at this place of the log, the same on every replica. */
  checkpoint: {
    codes: [8, 9],
    format: 2,
    fields: {},
    reply: { revision: 'uint', hash: 'text', sessionsHash: 'text' },
  },
} as const satisfies CommandForms

const forms = { ...mutationForms, ...unstampedForms }
export type FormedType = keyof typeof forms
export const commandForms: Readonly<Record<FormedType, CommandForm>> = forms

/** By their codes for commands (0) or replies (1). */
export function typesByCode(which: 0 | 1): (FormedType | undefined)[] {
  const types: (FormedType | undefined)[] = []
  for (const type of Object.keys(forms) as FormedType[]) types[forms[type].codes[which]] = type
  return types
}

export function writeFields(writer: BinaryWriter, fields: Fields, values: object): void {
  for (const [name, kind] of Object.entries(fields)) {
    const value = (values as Readonly<Record<string, unknown>>)[name]
    if (kind === 'uint') writer.uint(value as number)
    else if (kind === 'text') writer.text(value as string)
    else {
      writer.uint((value as readonly number[]).length)
      for (const item of value as readonly number[]) writer.uint(item)
    }
  }
}

export function readFields(reader: BinaryReader, fields: Fields): object {
  const values: Record<string, unknown> = {}
  for (const [name, kind] of Object.entries(fields)) {
    if (kind === 'uint') values[name] = reader.uint()
    else if (kind === 'text') values[name] = reader.text()
    else values[name] = Array.from({ length: reader.count() }, () => reader.uint())
  }
  return values
}
