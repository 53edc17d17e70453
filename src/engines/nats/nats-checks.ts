import { natsSecurityOf } from '../open/nats-security.ts'
import type { CheckServer, ServerCheck } from '../server-checks.ts'
import { skipsSync } from './nats-capabilities.ts'
import type { StreamInfo } from './nats-library.ts'
import { checkNatsOptions } from './nats-options.ts'
import { openNatsLog } from './open-nats-log.ts'

/** The checks of `althing doctor` for a NATS server. */
export const plugin: CheckServer = async (url, world) => {
  const checked = checkNatsOptions({ url, connect: natsSecurityOf(url, {}) })
  const { log, connection, access } = await openNatsLog(world, checked)
  try {
    const { config } = await access.attempt(() => access.manager.streams.info(checked.streams.log))
    return [...risks(connection.info?.version ?? '', config, checked)].map(
      ([message, advice, isCause]): ServerCheck => ({ severity: 'warning', message, advice, isCause }),
    )
  } finally {
    await log.close()
  }
}

function* risks(
  version: string,
  config: StreamInfo['config'],
  wanted: { readonly syncAlways: boolean; readonly replicas: number },
): Generator<readonly [message: string, advice: string, isCause?: true]> {
  if (version.localeCompare('2.10.23', 'en', { numeric: true }) < 0)
    yield [`NATS ${version} can lose a stream in a crash`, 'upgrade to 2.10.23 or later']
  if (skipsSync(config))
    yield [
      'the stream acknowledges writes from memory',
      'create it with file storage and the default persist_mode',
      true,
    ]
  if (!wanted.syncAlways)
    yield [
      'a power loss can lose acknowledged writes',
      'set sync_interval: always, and add ?sync=always to the URL',
      true,
    ]
  if (config.num_replicas < wanted.replicas)
    yield [
      `the stream has ${config.num_replicas} of the ${wanted.replicas} replicas that the URL asks for`,
      `run \`nats stream edit --replicas ${wanted.replicas}\` on both streams`,
    ]
}
