import { type Althing, open } from 'althing'
import { openAssistant } from './chat.ts'
import { once } from './once.ts'
import { openReminders } from './reminders.ts'
import { setting } from './setting.ts'
import { wake } from './wake.ts'

const getAlthing = once('althing', async () => {
  // The development server keeps running, so it works all the time.
  if (process.env.NODE_ENV !== 'production') return await open('file:./data/store')
  // Without these, no work would ever be woken.
  for (const name of ['APP_URL', 'CRON_SECRET']) setting(name)
  return await open(setting('DATABASE_URL'), { serverless: { wake } })
})

/** Open all your workflows, queues and schedules here. `/api/work` runs only those that are defined. */
function define(althing: Althing) {
  const reminders = openReminders(althing)
  return { althing, reminders, chat: openAssistant(althing, reminders) }
}

let app: ReturnType<typeof define> | undefined

/** A hot reload evaluates this module again, and its definitions replace the old ones. */
export async function getApp(): Promise<ReturnType<typeof define>> {
  const althing = await getAlthing()
  return (app ??= define(althing))
}
