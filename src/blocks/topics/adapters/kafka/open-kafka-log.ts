import type { Log } from '../../../../core/contracts/log.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { checkKafkaOptions, type KafkaLogOptions } from './kafka-options.ts'

/**
 * Connects to a Kafka cluster as the log for topics.
 * @throws `invalid-argument` for invalid options, `unavailable` if no broker replies, or `unauthenticated`.
 */
export async function openKafkaLog(world: World, options: KafkaLogOptions): Promise<Log> {
  const checked = checkKafkaOptions(options)
  const { openKafkaTopics } = await import('./kafka-topics.ts')
  return await openKafkaTopics(world, checked)
}
