// A worker checks a signal or update with its own schema before a wait takes it. A replay never checks it again.
import { acceptedData } from '../../../core/messages/types/checked-data.ts'
import { checkReceived } from '../../../core/schemas/received-data.ts'
import type { StandardSchema } from '../../../core/schemas/standard-schema.ts'
import { updatePrefix } from '../commits/run-inbox.ts'
import { inputText } from '../model/json-text.ts'
import { valueIn } from '../model/values.ts'
import type { StoredSignal } from '../storage/run-store.ts'
import type { ReceivedUpdate } from './updates.ts'
import type { WorkflowDefinition } from './definition.ts'

/** `value` is the JSON text for the wait. */
export type CheckedSignal = { readonly value: string | undefined } | { readonly refusal: unknown }

export function schemaOf(
  { signals }: WorkflowDefinition,
  { signal, redelivery }: StoredSignal,
): StandardSchema | undefined {
  return signal === undefined || redelivery !== undefined
    ? undefined
    : signals?.get(signal.replace(updatePrefix, ''))
}

/** Never rejects. */
export async function checkSignal(schema: StandardSchema, entry: StoredSignal): Promise<CheckedSignal> {
  const stored = valueIn(entry.value)
  const update = entry.signal?.startsWith(updatePrefix) === true ? (stored as ReceivedUpdate) : undefined
  try {
    const value = acceptedData(await checkReceived(schema, update ? update.value : stored, entry), 'value')
    if (entry.isInput !== true) return { value: entry.value }
    return { value: inputText('value', update ? { id: update.id, value } : value) }
  } catch (refusal) {
    return { refusal }
  }
}

/** Lets the validator of a handler see an update that its schema has not refused. */
export function validated(
  validate: (update: string | undefined) => void,
  checked: CheckedSignal,
): CheckedSignal {
  try {
    if ('value' in checked) validate(checked.value)
    return checked
  } catch (refusal) {
    return { refusal }
  }
}
