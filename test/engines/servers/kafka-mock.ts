import { waitTimeoutMs } from '../../levels/level.ts'
import { isOnPath } from './is-on-path.ts'
import { eventually, ServerProcess } from './server-process.ts'

/** `undefined` where the mock can be started. */
export function kafkaMockUnavailable(): string | undefined {
  return isOnPath('kcat')
    ? undefined
    : 'kcat is not on PATH (Debian package kcat; npm run servers installs it as root)'
}

/**
 * The mock cluster of librdkafka, inside `kcat`: three brokers on 127.0.0.1 that speak Kafka's protocol and keep records in memory. Any topic that is asked for exists, with
 * four partitions. They know no request that makes, lists, configures, trims or removes topics, and no offsets by time.
 */
export class KafkaMock {
  /** `host:port,host:port,host:port` */
  readonly brokers: string
  readonly #process: ServerProcess

  private constructor(process: ServerProcess, brokers: string) {
    this.#process = process
    this.brokers = brokers
  }

  static async start(brokerCount = 3): Promise<KafkaMock> {
    // The library replaces the address with those of its mock. The consumer keeps the process alive.
    const kcat = new ServerProcess('kcat', [
      '-C',
      '-b',
      '127.0.0.1:0',
      '-t',
      'idle',
      '-X',
      `test.mock.num.brokers=${brokerCount}`,
    ])
    kcat.start()
    const brokers = await eventually('the mock of Kafka starts', waitTimeoutMs, async () => {
      const found = /replaced with (\S+)\s/.exec(kcat.log)?.[1]
      if (found === undefined) throw new Error(kcat.log)
      return found
    })
    return new KafkaMock(kcat, brokers)
  }

  stop(): Promise<void> {
    return this.#process.kill()
  }
}
