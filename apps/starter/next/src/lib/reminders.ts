import type { Althing, WorkflowContext } from 'althing'
import { saveReminder } from './db.ts'

export interface Reminder {
  user: string
  text: string
  seconds: number
}

/** While it sleeps, a run is only a row. It needs no process, and survives deploys. */
async function remind(workflow: WorkflowContext, { user, text, seconds }: Reminder): Promise<void> {
  await workflow.sleep('wait', seconds * 1000)
  await workflow.step('deliver', ({ key }) => saveReminder(user, key, text))
}

export function openReminders(althing: Althing) {
  return althing.workflows.open('reminder', remind, { replace: true })
}
