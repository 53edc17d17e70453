// Translates the errors of Kafka and its client library into `AlthingError`s.
import { protocolErrors } from '@platformatic/kafka'
import { isError } from '../../../../core/base/any-realm.ts'
import { errorText } from '../../../../core/base/error-text.ts'
import {
  AlthingError,
  type ErrorCode,
  isAlthingError,
  type Outcome,
} from '../../../../core/contracts/errors.ts'

type Meaning = readonly [code: ErrorCode, outcome: Outcome]

/** Kafka's codes for the errors that the adapter acts on. */
export const kafkaCodes = {
  offsetOutOfRange: 1,
  unknownTopic: 3,
  notLeader: 6,
  topicDenied: 29,
  topicExists: 36,
  outOfOrderSequence: 45,
  /** Given to the other parts of a request when one part has failed. */
  notAttempted: 55,
  unknownProducer: 59,
  unknownGroup: 69,
} as const

// Each row is a meaning, followed by the Kafka codes that have it. Any other code counts as transient, with an
// unknown outcome: a broker that has lost its leadership reports that even for records that it has stored.
const meanings: readonly (readonly [Meaning, ...number[]])[] = [
  // An offset is out of range. The caller finds out which end was passed.
  [['future-revision', 'none'], 1],
  // An unknown topic, a moved or busy coordinator, or too few replicas. The next attempt looks up the routes.
  [['unavailable', 'none'], 3, 5, 14, 15, 16, 19, 41, 51, 55, 88],
  [['overloaded', 'none'], 89],
  [['too-large', 'none'], 10, 18],
  [['conflict', 'none'], 17, 25, 36, 45, 59, 86],
  // The broker or its policy rejects the partitions, replicas, settings, request or record.
  [['invalid-argument', 'none'], 21, 24, 32, 37, 38, 40, 42, 44, 50, 87],
  [['permission-denied', 'none'], 29, 30, 31, 53, 73],
  [['unauthenticated', 'none'], 33, 34, 58],
  [['incompatible-peer', 'none'], 35, 43, 76],
  // Another producer has the transactional id, or the broker has ended the transaction.
  [['stale-token', 'none'], 47, 48, 49, 90],
]

/** Translates an error code in a broker's answer. */
export function brokerError(kafkaCode: number, message?: string | null): AlthingError {
  const text =
    message ||
    (Object.values(protocolErrors).find(({ code }) => code === kafkaCode)?.message ??
      'see the error codes in the Kafka protocol guide')
  const [code, outcome] = meanings.find((row) => row.includes(kafkaCode))?.[0] ?? ['unavailable', 'unknown']
  return new AlthingError(code, `Kafka answers with error ${kafkaCode}: ${text}`, {
    outcome,
    details: { kafkaCode },
  })
}

export function isBrokerError(error: unknown, ...codes: readonly number[]): boolean {
  return isAlthingError(error) && codes.includes(error.details?.['kafkaCode'] as number)
}

interface ClientError extends Error {
  readonly code?: string
  readonly errors?: readonly { readonly apiCode?: number; readonly serverErrorMessage?: string | null }[]
}

/** Translates a client error by its innermost cause: a connection that breaks during a login is not a refusal. */
export function kafkaError(error: unknown): AlthingError {
  if (isAlthingError(error)) return error
  let root = error as ClientError
  while (isError(root.cause)) root = root.cause
  const failed = root.errors?.find(({ apiCode }) => apiCode !== kafkaCodes.notAttempted) ?? root.errors?.[0]
  if (failed?.apiCode !== undefined) return brokerError(failed.apiCode, failed.serverErrorMessage)
  const [code, outcome]: Meaning =
    root.code === 'PLT_KFK_AUTHENTICATION' ? ['unauthenticated', 'none'] : ['unavailable', 'unknown']
  const reasons = [...new Set([error, root])].map((each) => errorText(each))
  return new AlthingError(code, `Kafka: ${reasons.join(' ')}`, { outcome, cause: error })
}
