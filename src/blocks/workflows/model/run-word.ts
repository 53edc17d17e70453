import { keeps } from '../../../core/contracts/compatibility.ts'
import type { World } from '../../../core/contracts/world.ts'
import { placeOf } from './run-record.ts'

/** What logs, messages and results call a workflow. It follows the setting of the process, and not that of a run. */
export function runWord(world: Pick<World, 'compatibility'>): 'saga' | 'workflow' {
  return keeps(world, 'workflow-words') ? 'saga' : 'workflow'
}

/** The fields that name a run in a log line. */
export function logFieldsOf(world: Pick<World, 'compatibility'>, path: string): Record<string, string> {
  const { name, id } = placeOf(path)
  return { [runWord(world)]: name, id }
}
