import type { S3 } from '@aws-sdk/client-s3'
import { s3Bucket as Bucket } from '../../engines/servers/s3-server.ts'

export type S3Dump = readonly {
  readonly Key: string | undefined
  readonly ContentType: string | undefined
  readonly Metadata: Record<string, string> | undefined
  readonly hex: string
}[]

export async function dumpS3(s3: S3, Prefix: string): Promise<S3Dump> {
  const { Contents = [] } = await s3.listObjectsV2({ Bucket, Prefix })
  return await Promise.all(
    Contents.map(async ({ Key }) => {
      const { Body, ContentType, Metadata } = await s3.getObject({ Bucket, Key })
      return { Key, ContentType, Metadata, hex: (await Body?.transformToString('hex')) ?? '' }
    }),
  )
}

export async function loadS3(s3: S3, objects: S3Dump): Promise<void> {
  for (const { hex, ...object } of objects)
    await s3.putObject({ Bucket, ...object, Body: Buffer.from(hex, 'hex') })
}
