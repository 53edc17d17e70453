// `npm run headline -- <name>`: builds when needed, then measures what a block is known for, beside its rivals. See `bench/headline/`.
import { prepareOrExit } from '../prepare.mjs'
import { show } from '../run.mjs'
import { missingOf, missingText, programs, proxies } from '../install/servers.mjs'

const rivals = {
  queue: ['redis-server', 'postgres'],
  workflows: ['postgres'],
  agents: ['postgres'],
  'shared-cache': ['redis-server'],
  gateway: ['wrk', 'nginx'],
  store: ['etcd', 'h2load'],
  partition: ['etcd'],
  traffic: ['nginx', 'haproxy'],
  cache: ['redis-server'],
  actors: ['redis-server'],
}

function namesOf(args) {
  if (args.includes('--help') || args.includes('--pages')) return []
  const name = args.find((each) => each !== '--write' && each !== '--json')
  return name === undefined || name.startsWith('-') ? Object.keys(rivals) : [name]
}

await prepareOrExit()
const names = namesOf(process.argv.slice(2))
const wanted = process.argv.includes('--overhead') ? ['wrk'] : names.flatMap((name) => rivals[name] ?? [])
const missing = missingOf([...programs, ...proxies].filter(({ command }) => wanted.includes(command)))
if (missing.length > 0) process.stderr.write(`${missingText(missing)}\n`)
process.exit(await show(process.execPath, ['dist/bench/headline/main.js', ...process.argv.slice(2)]))
