import { mkdtemp, rm } from 'node:fs/promises'
import { open } from 'althing'
import { fenceHeader, fenceHeaders, GuardedFile, HttpGuard } from 'althing/coordination'
import { createNodeWorld } from 'althing/world'

const althing = await open('memory:')

/** On your server, which has no access to Althing's store. It asks the guard before every change. */
const guard = new HttpGuard()
let invoice = 'draft'
async function handle(headers: Readonly<Record<string, string>>, state: string): Promise<number> {
  const verdict = await guard.check('invoice/7', headers[fenceHeader])
  if (!verdict.isAdmitted) return verdict.status
  invoice = state
  return 204
}

// Two holders, one after the other. The first was frozen for a minute, and thinks that it still holds the lock.
const former = await althing.locks.acquire('invoices')
console.log(await handle(fenceHeaders(former.stamp), 'checked')) // 204
await former.release()
const lock = await althing.locks.acquire('invoices')
console.log(await handle(fenceHeaders(lock.stamp), 'sent')) // 204
console.log(await handle(fenceHeaders(former.stamp), 'draft'), invoice) // 412 sent

// The same for a file, in a temporary folder. In a service, pass `althing.world`.
const folder = await mkdtemp('/tmp/althing-fencing-')
const file = new GuardedFile(createNodeWorld({ dataFolder: folder }), 'reports/daily')
await file.write(lock.stamp, new TextEncoder().encode('42 invoices'))
await file.write(former.stamp, new Uint8Array()).catch(({ code }) => console.log(code)) // stale-token

await rm(folder, { recursive: true })
await lock.release()
await althing.close()
