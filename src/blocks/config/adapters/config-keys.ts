import { parseMasterKeys } from '../secret-box.ts'
import { NodeAesGcm } from '../../../core/base/aes-gcm.ts'
import { readPlainFile } from '../../../world/input-file.ts'
import type { MasterKey, SecretKeys } from '../../../core/contracts/secret-keys.ts'

/** The master keys given, those of the environment, or none. Throws `invalid-argument` (their form) or `not-found` (the file). */
export function masterKeysOf(given: string | readonly MasterKey[] | undefined): readonly MasterKey[] {
  if (typeof given === 'string') return parseMasterKeys(readPlainFile(given))
  if (given !== undefined) return given
  const text = process.env['ALTHING_CONFIG_KEYS']
  if (text !== undefined && text !== '') return parseMasterKeys(text)
  const file = process.env['ALTHING_CONFIG_KEYS_FILE']
  return file === undefined || file === '' ? [] : parseMasterKeys(readPlainFile(file))
}

/** What opens secrets on a node, or in a command. Throws as {@link masterKeysOf}. */
export function nodeSecrets(file?: string): SecretKeys {
  return { cipher: new NodeAesGcm(), keys: masterKeysOf(file) }
}
