// Parses the S3 endpoint's key file: a line `ID SECRET [TOKEN]` for each key. Its errors never show the line.
import { parseToken } from '../../cluster/access/token.ts'
import { refusal } from '../../core/contracts/errors.ts'

export interface AccessKey {
  readonly secret: string
  /** A token of the cluster's access control. Without one, the key has the permissions of the endpoint's own login. */
  readonly token: string | undefined
}

export function parseAccessKeys(
  text: string,
  file: string,
  takesTokens: boolean,
): ReadonlyMap<string, AccessKey> {
  const keys = new Map<string, AccessKey>()
  for (const [i, line] of text.split('\n').entries()) {
    const [id = '', secret = '', token, ...rest] = line.trim().split(/\s+/)
    if (id === '' || id.startsWith('#')) continue
    const lineError = (problem: string): Error =>
      refusal('invalid-argument', `line ${i + 1} of ${file} ${problem}`)
    if (!/^[\w.-]{1,128}$/.test(id) || !/^[!-~]{16,128}$/.test(secret) || rest.length > 0)
      throw lineError(
        "must be 'ID SECRET' or 'ID SECRET TOKEN': an id of letters and digits, and a secret of 16 to 128 characters",
      )
    if (keys.has(id)) throw lineError('repeats an earlier access key ID')
    if (token !== undefined && parseToken(token) === undefined)
      throw lineError('must end with its secret, or with a token (alt_…)')
    if (token !== undefined && !takesTokens)
      throw lineError('has a token, but only a cluster (althing://) takes one')
    keys.set(id, { secret, token })
  }
  return keys
}
