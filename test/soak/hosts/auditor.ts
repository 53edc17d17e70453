// Prints what the cluster has stored, once the applications are gone. `audit.json` names the registers and actors.
import { readFileSync } from 'node:fs'
import { type List, open } from 'althing'
import { within } from '../../processes/support/eventually.ts'
import { donePrefix, openWorkload, print } from './workload.ts'

const { keys, actors } = JSON.parse(readFileSync('audit.json', 'utf8')) as Record<'keys' | 'actors', string[]>
const althing = await open(process.env['ALTHING_URL'] ?? '', { timeout: '60s' })
const { registers, client, read, work, jobs, messages, lists } = openWorkload(althing)

const recorded = client('auditor')
for (const key of keys) await read(recorded, key)

work()
await within('the queue drains', jobs.drained())
for (let from: string | undefined = donePrefix; from !== undefined;) {
  const { items, more }: List<string> = await registers.list(donePrefix, { from })
  for (const { key, version } of items)
    for (let i = 0; i < version; i++) print({ stored: 'job', id: key.slice(donePrefix.length) })
  from = more ? `${items.at(-1)?.key}\0` : undefined
}

for await (const { data } of messages.read({ until: 'end' })) print({ stored: 'message', id: data })

await lists.host()
for (const name of actors) for (const id of await lists.call(name, 'read')) print({ stored: 'actor', id })

await althing.close()
