import type { Style } from '../in-sync/style.ts'
import { SyncMachine } from '../in-sync/sync-machine.ts'
import type { MakeMachine } from '../machine.ts'

const style: Style = {
  roleAt: (place) => (place === 0 ? 'primary' : 'backup'),
  fedBy: (id, { line, behind }) => (id === line[0] ? [...line.slice(1), ...behind] : []),
}

/**
 * Primary-backup replication with an in-sync set, as in Kafka. The primary sends each entry to all backups at once,
 * and commits it when every in-sync replica has it on disk.
 */
export const makePrimaryBackup: MakeMachine = (...start) => new SyncMachine(style, ...start)
