import { open } from 'althing'

const althing = await open('memory:')
const { compute } = althing
await compute.configure({ policy: 'fair', tenants: { search: { weight: 2 } } })
await compute.work({ tasks: { index: () => 'done' }, cpu: 2, memory: '1GiB' })

const plan = await compute.dryRun('index', { tenant: 'search', memory: '4GiB' })
console.log(plan.summary) // It needs more than any worker has: too little memory on 1 worker.
await althing.close()
