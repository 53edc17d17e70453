import { startNativeProxy } from '../../gateway/native-proxies.ts'
import { type RunningProxy, startNodeProxy } from '../../gateway/proxies.ts'
import type { UpstreamCalls } from '../../gateway/upstream-process.ts'
import { runWrk, wrkUnavailable } from '../../peers/wrk.ts'
import { BenchProcess } from '../../scale/bench-process.ts'
import { type Comparison, type Featured, type Headline, type Rounds, withRounds } from '../headline.ts'
import { compareThroughput, defaultRounds, roundsText, type Throughput } from '../throughput.ts'

const featured: Featured = {
  what: { en: 'HTTP requests', zh: 'HTTP 请求' },
  rival: { en: 'nginx', zh: 'nginx' },
}

export const gatewayHeadline: Headline = {
  title: { en: 'Gateway', zh: '网关' },
  featured: [featured],
  minutes: 1,
  ...withRounds(defaultRounds, measureGateway),
}

async function measureGateway(options: Rounds): Promise<Comparison> {
  const missing = wrkUnavailable()
  if (missing !== undefined) throw new Error(missing)
  const upstream = new BenchProcess<{ listen: UpstreamCalls['listen'] }>(
    new URL('../../gateway/upstream-process.js', import.meta.url),
  )
  let ours: RunningProxy | undefined
  let theirs: RunningProxy | undefined
  try {
    const addresses = await upstream.ask('listen', 2)
    theirs = await startNativeProxy('nginx', addresses)
    if (theirs === undefined) throw new Error('nginx is not on PATH (Debian package nginx-light)')
    ours = await startNodeProxy('althing', addresses)
    return {
      summary: 'GET requests per second, proxied to two upstreams',
      rivals: [featured.rival.en],
      rows: await compareThroughput(featured, { ours: requests(ours), theirs: requests(theirs) }, options),
      method: [
        `Each proxy is one process with keep-alive connections, and each caller is one connection of wrk. nginx uses round robin, and Althing its defaults. The proxy shares the CPU with wrk and the upstreams, which narrows the gap. ${roundsText(options)}`,
      ],
    }
  } finally {
    await ours?.stop()
    await theirs?.stop()
    upstream.kill()
  }
}

function requests({ address }: RunningProxy): Throughput {
  return async (callers, seconds) => (await runWrk(`http://${address}/`, callers, seconds)).requestsPerSecond
}
