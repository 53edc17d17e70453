// The platform's cron and `wake` call this route. It answers at once, and then works in the background.
import { after } from 'next/server'
import { getApp } from '../../../lib/app.ts'

export const maxDuration = 60

async function work(request: Request): Promise<Response> {
  const { althing } = await getApp()
  const timeout = Number(process.env.WORK_SECONDS || 50) * 1000
  return await althing.workRoute({ secret: process.env.CRON_SECRET, timeout, waitUntil: after })(request)
}

export { work as GET, work as POST }
