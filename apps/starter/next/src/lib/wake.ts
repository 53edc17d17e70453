import { setting } from './setting.ts'

/** Has `/api/work` called at this time. If that fails, the platform's next cron tick finds the work. */
export async function wake(atMs: number): Promise<void> {
  const route = new URL('/api/work', setting('APP_URL')).href
  const authorization = `Bearer ${setting('CRON_SECRET')}`
  const { QSTASH_TOKEN, QSTASH_URL = 'https://qstash.upstash.io' } = process.env
  const isDue = atMs <= Date.now()
  if (QSTASH_TOKEN)
    await post(`${QSTASH_URL}/v2/publish/${route}`, {
      authorization: `Bearer ${QSTASH_TOKEN}`,
      'upstash-forward-authorization': authorization,
      ...(isDue ? {} : { 'upstash-not-before': `${Math.ceil(atMs / 1000)}` }),
    })
  else if (isDue) await post(route, { authorization })
}

async function post(url: string, headers: Record<string, string>): Promise<void> {
  const response = await fetch(url, { method: 'POST', headers })
  const text = await response.text()
  if (!response.ok) throw new Error(`${url} answered ${response.status}: ${text}`)
}
