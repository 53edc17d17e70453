import { bytesFromText, textFromBytes } from '../../base/bytes.ts'
import { decodeConfiguration, encodeConfiguration } from '../../protocols/raft/configuration.ts'
import type { Configuration, RestoredState } from '../../protocols/raft/types.ts'

/** What a copy is made with: its first configuration, and what the group holds. */
export interface GroupBeginning extends Configuration {
  /** Name of the model; absent: a store. */
  readonly model?: string
}

/** What a copy goes on from. */
export interface RestoredCopy extends RestoredState {
  readonly initialConfiguration: GroupBeginning
}

/** JSON: a configuration, with one member more where there is a model. */
export function encodeBeginning(beginning: GroupBeginning): Uint8Array {
  const configuration = encodeConfiguration(beginning)
  const { model } = beginning
  if (model === undefined) return configuration
  return bytesFromText(JSON.stringify({ ...JSON.parse(textFromBytes(configuration)), model }))
}

/** Throws `corrupt`. */
export function decodeBeginning(bytes: Uint8Array): GroupBeginning {
  const configuration = decodeConfiguration(bytes)
  const { model } = JSON.parse(textFromBytes(bytes)) as { readonly model?: unknown }
  return typeof model === 'string' ? { ...configuration, model } : configuration
}
