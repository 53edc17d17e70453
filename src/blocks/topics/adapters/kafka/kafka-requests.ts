// The Kafka requests that the adapter sends, each in the versions that it can use, the preferred one first.
import * as kafka from '@platformatic/kafka/apis'

export type KafkaRequest<Fields extends unknown[], Answer> = readonly kafka.API<Fields, Answer>[]

/** The fields and the answer are those of this version. */
type Like<Version extends { readonly api: unknown }> = readonly Version['api'][]

interface Requests {
  readonly metadata: Like<typeof kafka.metadataV4>
  readonly listOffsets: Like<typeof kafka.listOffsetsV2>
  readonly createTopics: Like<typeof kafka.createTopicsV4>
  readonly deleteTopics: Like<typeof kafka.deleteTopicsV1>
  readonly deleteRecords: Like<typeof kafka.deleteRecordsV0>
  readonly describeConfigs: Like<typeof kafka.describeConfigsV0>
  readonly alterConfigs: Like<typeof kafka.incrementalAlterConfigsV0>
  readonly findCoordinator: Like<typeof kafka.findCoordinatorV1>
  readonly offsetCommit: Like<typeof kafka.offsetCommitV3>
  readonly offsetDelete: Like<typeof kafka.offsetDeleteV0>
  readonly offsetFetch: Like<typeof kafka.offsetFetchV7>
  readonly initProducerId: Like<typeof kafka.initProducerIdV0>
  readonly bumpEpoch: Like<typeof kafka.initProducerIdV3>
  readonly addOffsetsToTxn: Like<typeof kafka.addOffsetsToTxnV0>
  readonly addPartitionsToTxn: Like<typeof kafka.addPartitionsToTxnV0>
  readonly txnOffsetCommit: Like<typeof kafka.txnOffsetCommitV0>
  readonly endTxn: Like<typeof kafka.endTxnV0>
}

export const requests: Requests = {
  metadata: [kafka.metadataV4.api, kafka.metadataV1.api],
  listOffsets: [kafka.listOffsetsV2.api],
  createTopics: [kafka.createTopicsV4.api, kafka.createTopicsV2.api],
  deleteTopics: [kafka.deleteTopicsV1.api],
  deleteRecords: [kafka.deleteRecordsV0.api],
  describeConfigs: [kafka.describeConfigsV1.api, kafka.describeConfigsV0.api],
  alterConfigs: [kafka.incrementalAlterConfigsV0.api],
  findCoordinator: [kafka.findCoordinatorV1.api],
  offsetCommit: [kafka.offsetCommitV3.api],
  offsetDelete: [kafka.offsetDeleteV0.api],
  offsetFetch: [kafka.offsetFetchV7.api, kafka.offsetFetchV3.api],
  initProducerId: [kafka.initProducerIdV0.api],
  /** Unlike the older versions, it fails once another producer has the transactional id (KIP-360). */
  bumpEpoch: [kafka.initProducerIdV3.api],
  addOffsetsToTxn: [kafka.addOffsetsToTxnV0.api],
  addPartitionsToTxn: [kafka.addPartitionsToTxnV0.api],
  txnOffsetCommit: [kafka.txnOffsetCommitV0.api],
  endTxn: [kafka.endTxnV0.api],
}
