import { sharedAbortController } from '../../../../core/base/shared-abort.ts'
import { AlthingError } from '../../../../core/contracts/errors.ts'
import { untilAborted } from '../../../../core/contracts/waiting.ts'
import { brokerError } from './kafka-errors.ts'
import type { Broker, Connection, KafkaLibrary } from './kafka-library.ts'
import type { BrokerAddress, CheckedKafkaOptions } from './kafka-options.ts'

/** Beside the time that a broker may take on purpose. */
const waitMsMax = 1_000

/** One connection to a broker, used until it breaks. A broker serves one request of a connection at a time. */
export class KafkaLink {
  readonly #library: KafkaLibrary
  readonly #broker: Broker
  readonly #connection: Connection
  readonly #over = sharedAbortController()

  constructor(
    library: KafkaLibrary,
    { host, port }: BrokerAddress,
    { ssl, sasl, timeoutMs }: CheckedKafkaOptions,
  ) {
    this.#library = library
    const logger = library.loggers.createLogger({ level: 0, logCreator: () => () => undefined })
    const connectionPool = new library.ConnectionPool({
      ...{ host, port, ssl, sasl, logger, clientId: 'althing', socketFactory: library.socketFactory() },
      connectionTimeout: timeoutMs / 2,
      requestTimeout: timeoutMs / 2 + waitMsMax,
    })
    this.#broker = new library.Broker({ connectionPool, logger })
    this.#connection = this.#broker.connectionPool.pool[0]
    // The library would look at its empty queue every millisecond, for as long as the connection is open.
    const queue = this.#connection.requestQueue
    const schedule = queue.scheduleCheckPendingRequests.bind(queue)
    queue.scheduleCheckPendingRequests = () => (queue.pending.length > 0 ? schedule() : undefined)
  }

  get isUsable(): boolean {
    return !this.#over.signal.aborted && this.#connection.isConnected()
  }

  connect(): Promise<void> {
    return untilAborted(this.#broker.connect(), this.#over.signal, broken)
  }

  /** A request by its name in the library, in the newest version that both sides know. Rejects with the first `errorCode` in the answer. */
  async ask<Answer>(api: string, fields: object): Promise<Answer> {
    const { apiKeys, protocol } = this.#library
    const { request, response } = this.#broker.lookupRequest(
      apiKeys[api] as number,
      protocol.requests[api],
    )(fields)
    const answer = await this.send(request, (bytes) => response.decode(bytes))
    const failures = failuresIn(answer)
    const failed = failures.find(({ errorCode }) => errorCode !== notAttempted) ?? failures[0]
    if (failed !== undefined) throw brokerError(failed.errorCode, this.#library, failed.errorMessage)
    return answer as Answer
  }

  async send<Answer>(request: unknown, decode: (bytes: Buffer) => Promise<Answer>): Promise<Answer> {
    try {
      const sent = this.#connection.send({ request, response: { decode, parse: (answer: Answer) => answer } })
      return (await untilAborted(sent, this.#over.signal, broken)) as Answer
    } catch (error) {
      this.close()
      throw error
    }
  }

  close(): void {
    this.#over.abort()
    // With an error, so that the library ends its timers.
    this.#connection.socket?.destroy(broken())
  }
}

/** Said of the other parts of a request that one part has failed. */
const notAttempted = 55

interface Failure {
  readonly errorCode: number
  readonly errorMessage?: string | null
}

function failuresIn(answer: unknown): Failure[] {
  if (typeof answer !== 'object' || answer === null) return []
  const inner = Object.values(answer).flatMap(failuresIn)
  return 'errorCode' in answer && answer.errorCode !== 0 ? [answer as Failure, ...inner] : inner
}

function broken(): AlthingError {
  return new AlthingError('unavailable', 'the connection to Kafka was closed', { outcome: 'unknown' })
}
