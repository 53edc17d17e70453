import { execFile } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { open } from 'althing'
import { expect, onTestFinished, test } from 'vitest'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { poolOn } from '../conformance/sql/library-cases.ts'
import { command, fixture } from './support/child.ts'
import { year } from './fixtures/year-workflow.ts'
import { eventually } from './support/eventually.ts'

test.skipIf(postgresUnavailable() !== undefined)(
  'the check replays open and delayed runs against a service, which takes no work and writes nothing',
  async () => {
    const server = await PostgresServer.start()
    onTestFinished(() => server.stop())
    const folder = mkdtempSync(join(tmpdir(), 'althing-check-'))
    onTestFinished(() => rmSync(folder, { recursive: true }))
    const effects = join(folder, 'effects')
    const run = (release: string, ...args: string[]) =>
      new Promise<{ code: unknown; out: string }>((resolve) => {
        const env = { ...process.env, STORE: server.url, RELEASE: release, EFFECTS: effects, PORT: '1' }
        execFile(process.execPath, [command, 'workflows', ...args], { env }, (error, out) =>
          resolve({ code: error?.code ?? 0, out }),
        )
      })
    const check = (release: string, ...args: string[]) =>
      run(release, 'check', fixture('checked-service'), ...args)

    await using althing = await open(server.url, { timeout: '1m' })
    const { workflows } = althing
    const pack = workflows.open('pack', async () => {})
    const orders = workflows.open('order', async (workflow) => {
      // The second run is too long to come with its head.
      await workflow.step('charge', () => 'x'.repeat(workflow.id === '1' ? 1 : 50_000))
      await workflow.child('pack', pack, null)
      workflow.setState('packed')
      await workflow.waitFor('ship')
    })
    for (const id of ['1', '2']) await orders.start(null, { id })
    for (const id of ['1', '2']) await eventually('the order waits', () => orders.state(id))
    await Promise.all([orders.close(), pack.close()])
    await workflows.open('plan').start({ plan: 'pro' }, { id: 'ada' })
    await workflows.open('reminder').start({ to: 'ada' }, { id: 'r', delay: '1d' })
    await workflows.open('legacy').start(null, { id: 'l' })
    await althing.queues.open('mails').add('hello')
    const stored = async () => [
      (await althing.raw.range({ key: 'started' })).revision,
      await Promise.all(
        (await workflows.search()).runs.map(({ name, id }) => workflows.open(name).history(id)),
      ),
    ]
    const before = await stored()

    const [good, bad, named] = await Promise.all([
      check('renamed'),
      check('bad', '--json'),
      check('bad', '--name', 'order'),
    ])
    expect(good).toEqual({
      code: 0,
      out: expect.stringMatching(/^replayed 5 open runs of postgres.*: none would stop/),
    })
    expect(bad.code).toBe(1)
    const reason = (text: string) => expect.stringContaining(text)
    const { problems, ...counts } = JSON.parse(bad.out) as { problems: { name: string }[] }
    expect(counts).toEqual({ checked: 5, failed: 5, warnings: [], versions: [] })
    expect(problems.sort((a, b) => a.name.localeCompare(b.name))).toMatchObject([
      { name: 'legacy', ids: ['l'], reason: reason('no workflow of this name') },
      { name: 'order', count: 2, reason: reason('step "charge", but the code asks for "bill"') },
      { name: 'plan', ids: ['ada'], reason: reason('the schema refuses the stored input: tier') },
      { name: 'reminder', ids: ['r'], reason: reason('no address') },
    ])
    expect(named).toEqual({
      code: 1,
      out: expect.stringMatching(/^order: the history.*\n {2}1, 2\nreplayed 2 open runs/),
    })
    expect(await run('', 'skip-step', 'order', '1', 'ship', '--dry-run', '--url', server.url)).toEqual({
      code: 0,
      out: reason('skips: ship'),
    })
    expect([await stored(), existsSync(effects)]).toEqual([before, false])
  },
)

test.skipIf(postgresUnavailable() !== undefined)(
  'the check of 100,000 open runs fits in 512 MiB',
  { tags: 'long' },
  async () => {
    const server = await PostgresServer.start()
    onTestFinished(() => server.stop())
    await using althing = await open(server.url, { timeout: '1m' })
    const years = althing.workflows.open('year', year)
    await years.start(null, { id: 'first' })
    for (let month = 1; month < 6; month++) await years.signal('first', 'due')
    await eventually('the sixth month', async () => (await years.state('first')) === 6)
    await years.close()
    const pool = poolOn(server.url, 1)
    onTestFinished(() => pool.end())
    await pool.query(`
    set search_path = althing;
    insert into runs select (jsonb_populate_record(r, jsonb_build_object('id', 'copy' || n, 'run', gen_random_uuid()))).*
      from runs r, generate_series(2, 100000) n;
    insert into run_steps select r.run, s.n, s.step, s.result from runs r, run_steps s where r.id <> 'first';
    analyze`)

    const usage =
      'data:text/javascript,process.on("exit",()=>console.error(JSON.stringify(process.resourceUsage())))'
    const env = { ...process.env, STORE: server.url }
    const startMs = performance.now()
    const args = ['--import', usage, command, 'workflows', 'check', fixture('checked-service')]
    const { stdout, stderr } = await promisify(execFile)(process.execPath, args, { env })
    const { maxRSS, userCPUTime, systemCPUTime } = JSON.parse(
      stderr.trim().split('\n').at(-1) ?? '',
    ) as NodeJS.ResourceUsage
    console.log(
      {
        wallS: (performance.now() - startMs) / 1e3,
        cpuS: (userCPUTime + systemCPUTime) / 1e6,
        MiB: maxRSS / 1024,
      },
      stderr,
    )
    expect(stdout).toMatch(/^replayed 100,?000 open runs .* none would stop/)
    expect(maxRSS).toBeLessThan(512 * 1024)
  },
)
