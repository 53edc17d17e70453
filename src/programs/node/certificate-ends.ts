import { X509Certificate } from 'node:crypto'
import { errorText } from '../../core/base/error-text.ts'
import type { Clock } from '../../core/contracts/world.ts'
import type { NodeVitals } from '../../cluster/node/node-status.ts'
import { isPipe, readPlainFile } from '../../world/input-file.ts'

/** What is known of the certificates of a node. */
export type CertificateVitals = Pick<NodeVitals, 'certificates' | 'unreadableCertificates'>

/** Certificates are renewed days before they end: nobody needs to know it within the minute. */
const lookMs = 60_000
/** A file that is just being written is whole soon, and who mends one wants to see it. */
const lookAgainMs = 5_000
const maxProblemLength = 200
const pemBegin = '-----BEGIN CERTIFICATE-----'
const pemBlock = /-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----/g

/**
 * When the certificates in PEM files end (of each file the first that does), and which files cannot be read. Files are read again after a minute, and
 * after 5 s while one of them cannot be.
 */
export function certificateEnds(
  clock: Clock,
  files: readonly (string | undefined)[],
): () => CertificateVitals {
  const paths = [...new Set(files.filter((file) => file !== undefined))]
  let found: CertificateVitals = {}
  let lookAtMs = Number.NEGATIVE_INFINITY
  return () => {
    const nowMs = clock.monotonicMs()
    if (paths.length > 0 && nowMs >= lookAtMs) {
      found = readAll(paths)
      lookAtMs = nowMs + (found.unreadableCertificates === undefined ? lookMs : lookAgainMs)
    }
    return found
  }
}

function readAll(paths: readonly string[]): CertificateVitals {
  const certificates: { file: string; endsWallMs: number }[] = []
  const unreadableCertificates: { file: string; problem: string }[] = []
  for (const file of paths) {
    try {
      if (isPipe(file)) continue
      certificates.push({ file, endsWallMs: endOf(readPlainFile(file)) })
    } catch (error) {
      const problem = errorText(error)
      unreadableCertificates.push({ file, problem: problem.slice(0, maxProblemLength) })
    }
  }
  return { certificates, ...(unreadableCertificates.length === 0 ? {} : { unreadableCertificates }) }
}

/** Throws when the text has no certificate, or one that is not whole or cannot be parsed. */
function endOf(text: string): number {
  const blocks = text.match(pemBlock) ?? []
  if (blocks.length < text.split(pemBegin).length - 1)
    throw new Error('the file ends in the middle of a certificate')
  if (blocks.length === 0) throw new Error('the file contains no PEM certificate')
  return Math.min(...blocks.map((pem) => Date.parse(new X509Certificate(pem).validTo)))
}
