import { setTimeout as sleep } from 'node:timers/promises'
import { actorEntry } from './actors.ts'

export const entry = actorEntry('One actor whose method waits for 4 ms and writes', 1, () => sleep(4))
