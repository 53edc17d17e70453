import { invalidArgument } from './errors.ts'

/** Of one secret. */
export const minSecretBytes = 16
const maxSecrets = 4

/**
 * The secrets of a text with one a line; empty lines and lines that begin with `#` are passed over. Throws `invalid-argument`, which never shows a
 * secret, unless there are 1 to 4.
 */
export function secretsIn(text: string): readonly string[] {
  const secrets = text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'))
  if (secrets.length === 0 || secrets.length > maxSecrets)
    throw invalidArgument('secret', `${secrets.length} lines`, `1 to ${maxSecrets} secrets, one a line`)
  return secrets
}

/** As {@link secretsIn}, and also refuses a short secret. */
export function secretsLongEnough(text: string): readonly string[] {
  const secrets = secretsIn(text)
  for (const secret of secrets) {
    const bytes = Buffer.byteLength(secret)
    if (bytes < minSecretBytes)
      throw invalidArgument('secret', `${bytes} bytes long`, `${minSecretBytes} bytes or more`)
  }
  return secrets
}
