import { type BinaryReader, type BinaryWriter, readNumbers, writeNumbers } from '../contracts/binary.ts'

/** The value type of each kind of command field. */
interface FieldValues {
  readonly uint: number
  readonly uints: readonly number[]
  readonly text: string
}

/** A command's fields, in serialization order. */
export type Fields = Readonly<Record<string, keyof FieldValues>>
export type ValuesOf<Of extends Fields> = { readonly [Name in keyof Of]: FieldValues[Of[Name]] }

interface CommandForm {
  /** The type codes of the command in the log, and of its cached reply in a snapshot. */
  readonly codes: readonly [command: number, reply: number]
  /** The oldest log format that supports the command. Default 1. */
  readonly format?: 2
  readonly fields: Fields
  readonly reply: Fields
}
type CommandForms = Readonly<Record<string, CommandForm>>

/**
 * The encodings of client commands other than `txn`, from which the log, snapshot and wire codecs are
 * derived. Each command carries a `SessionStamp`, and its numbers are at least 1. Codes and field order must
 * never change. A new command needs an entry here, a handler in {@link StoreModel}, and an access rule.
 */
export const mutationForms = {
  grantLease: { codes: [3, 2], fields: { ttlMs: 'uint' }, reply: { lease: 'uint', ttlMs: 'uint' } },
  revokeLease: { codes: [4, 3], fields: { lease: 'uint' }, reply: { revision: 'uint' } },
  compact: { codes: [5, 5], fields: { revision: 'uint' }, reply: { compactRevision: 'uint' } },
  closeSession: { codes: [6, 7], fields: {}, reply: {} },
} as const satisfies CommandForms

/** The encodings of idempotent commands, which need no stamp. Except for `openSession`, only the cluster sends them. */
export const unstampedForms = {
  /** Opens a session and replies with its id. A retry with the same random `ownerKey` gets the same one. */
  openSession: { codes: [0, 6], fields: { ownerKey: 'text' }, reply: { session: 'uint' } },
  /** Expires the leases that the node which times them has found due. Missing leases are skipped. */
  expireLeases: { codes: [1, 4], fields: { leases: 'uints' }, reply: { revision: 'uint', expired: 'uints' } },
  /**
   * Sets the quota; 0 selects the leader's default. The leader enforces it, so it does not affect the model's
   * replies (`docs/design/store.md#the-quota-follows-from-the-state`).
   */
  setQuota: { codes: [7, 8], format: 2, fields: { bytes: 'uint' }, reply: { quotaBytes: 'uint' } },
  /** Replies with the `StateHash` at this log position, which must match on all replicas. It changes nothing. */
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

/** Returns the command types, indexed by their command codes (0) or reply codes (1). */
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
    else writeNumbers(writer, value as readonly number[])
  }
}

export function readFields(reader: BinaryReader, fields: Fields): object {
  const values: Record<string, unknown> = {}
  for (const [name, kind] of Object.entries(fields)) {
    if (kind === 'uint') values[name] = reader.uint()
    else if (kind === 'text') values[name] = reader.text()
    else values[name] = readNumbers(reader)
  }
  return values
}
