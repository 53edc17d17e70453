import { invalidArgument } from './errors.ts'

export const minSecretBytes = 16
const maxSecrets = 4

/** Parses 1 to 4 secrets, one per line, skipping blank and `#` lines. Its `invalid-argument` never shows a secret. */
export function secretsIn(text: string): readonly string[] {
  const secrets = text
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'))
  if (secrets.length === 0 || secrets.length > maxSecrets)
    throw invalidArgument('secret', `${secrets.length} lines`, `1 to ${maxSecrets} secrets, one a line`)
  return secrets
}

/** Like {@link secretsIn}, and also refuses a short secret. */
export function secretsLongEnough(text: string): readonly string[] {
  const secrets = secretsIn(text)
  for (const secret of secrets) {
    const bytes = Buffer.byteLength(secret)
    if (bytes < minSecretBytes)
      throw invalidArgument('secret', `${bytes} bytes long`, `${minSecretBytes} bytes or more`)
  }
  return secrets
}
