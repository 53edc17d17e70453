import type { JobChange, JobCommand, JobToAdd } from '../../core/contracts/job-store.ts'

/** Returns the jobs that a command adds, or the changes that it makes. */
export function entriesOf(command: JobCommand): readonly (JobToAdd | JobChange)[] {
  if (command.type === 'add') return command.jobs
  return command.type === 'change' ? command.changes : []
}
