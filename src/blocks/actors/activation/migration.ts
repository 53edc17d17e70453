// Migrates an actor's stored state to this host's `version`, and records the type's versions and fields in the store.
import { byteStringFromText } from '../../../core/base/bytes.ts'
import { objectFromBytes } from '../../../core/base/json-bytes.ts'
import { isAsRead, putJson, readKeys } from '../../../core/block/key-operations.ts'
import { invalidArgument } from '../../../core/contracts/errors.ts'
import type { Operation } from '../../../core/contracts/store.ts'
import type { PartsRecord, SchemaRecord } from '../actor-keys.ts'
import type { AnyState } from '../actor-kind.ts'
import type { Silo } from '../hosting/silo.ts'
import { Turn } from '../methods/turn.ts'
import type { Activation } from './activation.ts'

/** Describes stored state whose version differs from this host's. */
export interface OtherVersion {
  readonly version: number
  /** Stored fields that this host's definition lacks. */
  readonly former: AnyState
}

/** Runs the user's migration, and returns its changes. */
export async function migrated(
  actor: Activation,
  silo: Silo,
  { version, former }: OtherVersion,
): Promise<Turn> {
  const { kind } = silo
  const stored = Object.freeze({ ...actor.state, ...former })
  const state = await Promise.resolve(kind.migrate?.(stored, version))
  if (typeof state !== 'object' || state === null)
    throw invalidArgument('the result of migrate', state, 'an object with the fields of the state')
  const turn = new Turn(actor, silo)
  for (const [part, value] of Object.entries(state))
    if (!Object.hasOwn(former, part) && value !== actor.state[part]) turn.set(part, value)
  const draft = Turn.draft(turn)
  const write = draft.owner.change('the migrated state')
  for (const part of Object.keys(former))
    write.put(byteStringFromText(`${kind.prefix}${part}/${actor.id}`), undefined)
  draft.stampVersion(write)
  return turn
}

/** Raises the type's version to 2, so that every later owner reads each actor's version. That marks a redo log. */
export async function enableVersions(silo: Silo): Promise<void> {
  await silo.insist(() => updateSchema(silo, 2, [], silo.signal))
  // Wait for the directory to show it. A host that was replaced meanwhile learns of that first.
  await silo.until(() => hasVersions(silo))
}

export function hasVersions(silo: Silo): boolean {
  return (silo.view.schema?.version ?? 1) > 1
}

/** Commits `writes` together with the version and this host's fields, so that any later owner knows of them. */
export async function updateSchema(
  { store, kind }: Silo,
  minVersion: number,
  writes: readonly Operation[],
  signal: AbortSignal,
): Promise<void> {
  const { keys } = kind
  for (;;) {
    const [partsKv, schemaKv] = await readKeys(store, [keys.parts, keys.schema], { signal })
    const initial = (partsKv && objectFromBytes<PartsRecord>(partsKv.value)?.parts) ?? [...kind.parts.keys()]
    const known = {
      version: 1,
      parts: initial,
      ...(schemaKv && objectFromBytes<SchemaRecord>(schemaKv.value)),
    }
    const parts = [...new Set([...known.parts, ...initial, ...kind.parts.keys()])]
    const version = Math.max(known.version, minVersion)
    const then = [...writes]
    if (partsKv === undefined) then.push(putJson(keys.parts, { parts: initial } satisfies PartsRecord))
    const hasNewParts =
      parts.length > known.parts.length || (schemaKv === undefined && parts.length > kind.parts.size)
    if (version > known.version || hasNewParts)
      then.push(putJson(keys.schema, { version, parts } satisfies SchemaRecord))
    const compare = [isAsRead(keys.parts, partsKv), isAsRead(keys.schema, schemaKv)]
    if ((await store.txn({ compare, then }, { signal })).succeeded) return
  }
}
