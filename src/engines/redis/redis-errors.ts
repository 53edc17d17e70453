// Translates the errors of `ioredis` and Redis to `AlthingError`s.
import { errorText } from '../../core/base/error-text.ts'
import { AlthingError, type ErrorCode } from '../../core/contracts/errors.ts'
import { withCertificateHint } from '../certificate-hint.ts'

/** Error codes by the first word of a reply. All of these come before a script has changed anything. */
const codes: Readonly<Record<string, ErrorCode>> = {
  LOADING: 'unavailable',
  BUSY: 'unavailable',
  TRYAGAIN: 'unavailable',
  CLUSTERDOWN: 'unavailable',
  MOVED: 'unavailable',
  ASK: 'unavailable',
  READONLY: 'unavailable',
  REDIRECT: 'unavailable',
  MASTERDOWN: 'unavailable',
  NOREPLICAS: 'unavailable',
  NOSCRIPT: 'unavailable',
  UNBLOCKED: 'unavailable',
  ALTHINGMOVED: 'unavailable',
  ALTHINGGONE: 'corrupt',
  ALTHINGOTHER: 'corrupt',
  ALTHINGLATE: 'internal',
  ALTHINGTYPE: 'incompatible-peer',
  ALTHINGSEALED: 'permission-denied',
  OOM: 'no-space',
  MISCONF: 'no-space',
  NOAUTH: 'unauthenticated',
  WRONGPASS: 'unauthenticated',
  NOPERM: 'permission-denied',
}

/** Error codes by a part of the message, for replies that have no word of their own. */
const phrases: Readonly<Record<string, ErrorCode>> = {
  'max number of clients reached': 'unavailable',
  'max number of clients + cluster connections reached': 'unavailable',
  'invalid password': 'unauthenticated',
  'DB index is out of range': 'not-found',
  'unknown command': 'permission-denied',
}

/** The same for errors from the middle of a script: first as before Redis 7.2, then as in later ones and Valkey. */
const phrasesFromWithin: Readonly<Record<string, ErrorCode>> = {
  'The user executing the script': 'permission-denied',
  'ACL failure in script': 'permission-denied',
}

/** The first word of the server's error reply, or `undefined` if the error is not a reply. */
export function replyCodeOf(error: unknown): string | undefined {
  if (!(error instanceof Error) || error.name !== 'ReplyError') return undefined
  return /^-?([A-Z]+)\b/.exec(error.message)?.[1] ?? 'ERR'
}

export function redisError(error: unknown): AlthingError {
  const message = withCertificateHint(errorText(error), 'redis')
  const word = replyCodeOf(error)
  if (word === undefined) {
    // A server at its limit hangs up at once, often before its reason can be read.
    const hint = /EPIPE|ECONNRESET/.test(message)
      ? '; if the server is up, check maxclients and whether it needs TLS'
      : ''
    return new AlthingError('unavailable', `Redis cannot be reached: ${message}${hint}`, { cause: error })
  }
  const code =
    codes[word] ?? codeByPhrase(message, phrases) ?? codeByPhrase(message, phrasesFromWithin) ?? 'internal'
  let setting = word === 'NOREPLICAS' ? ' (min-replicas-to-write)' : ''
  if (message.includes('max number of clients')) setting = ' (maxclients)'
  return new AlthingError(code, `Redis answers: ${message}${setting}`, {
    cause: error,
    details: { reply: word },
  })
}

/** Whether the server has certainly changed nothing. A script with any other error may have run in part. */
export function hasDoneNothing(error: unknown): boolean {
  const { message } = error as Error
  const word = replyCodeOf(error)
  // `ioredis` mentions this option when it has not sent the command.
  if (word === undefined) return message.includes('enableOfflineQueue')
  return word in codes || codeByPhrase(message, phrases) !== undefined
}

function codeByPhrase(message: string, among: Readonly<Record<string, ErrorCode>>): ErrorCode | undefined {
  return Object.entries(among).find(([phrase]) => message.includes(phrase))?.[1]
}

/** Whether the reply shows that the connection does not lead to a usable primary. */
export function isWrongServerError(error: unknown): boolean {
  return ['READONLY', 'REDIRECT', 'MASTERDOWN', 'LOADING'].includes(replyCodeOf(error) ?? '')
}
