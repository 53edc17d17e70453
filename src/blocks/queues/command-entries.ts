import type { JobChange, JobCommand, JobToAdd } from '../../core/contracts/job-store.ts'

/** The jobs that a command adds or changes. */
export function entriesOf(command: JobCommand): readonly (JobToAdd | JobChange)[] {
  if (command.type === 'add') return command.jobs
  return command.type === 'change' ? command.changes : []
}
