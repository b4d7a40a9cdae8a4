package acl

import "github.com/twmb/franz-go/pkg/kmsg"

// Operations and resource types have the protocol's numbers.
type (
	Operation    = kmsg.ACLOperation
	ResourceType = kmsg.ACLResourceType
)

// The operations.
const (
	Read            = kmsg.ACLOperationRead
	Write           = kmsg.ACLOperationWrite
	Create          = kmsg.ACLOperationCreate
	Delete          = kmsg.ACLOperationDelete
	Alter           = kmsg.ACLOperationAlter
	Describe        = kmsg.ACLOperationDescribe
	ClusterAction   = kmsg.ACLOperationClusterAction
	DescribeConfigs = kmsg.ACLOperationDescribeConfigs
	AlterConfigs    = kmsg.ACLOperationAlterConfigs
	IdempotentWrite = kmsg.ACLOperationIdempotentWrite
	CreateTokens    = kmsg.ACLOperationCreateTokens
	DescribeTokens  = kmsg.ACLOperationDescribeTokens
	TwoPhaseCommit  = Operation(15)
)

// The resource types.
const (
	Topic           = kmsg.ACLResourceTypeTopic
	Group           = kmsg.ACLResourceTypeGroup
	Cluster         = kmsg.ACLResourceTypeCluster
	TransactionalID = kmsg.ACLResourceTypeTransactionalId
	DelegationToken = kmsg.ACLResourceTypeDelegationToken
	User            = kmsg.ACLResourceTypeUser
)

// ClusterName is the name of the only Cluster resource.
const ClusterName = "kafka-cluster"

const (
	wildcard = "*"
	literal  = int8(kmsg.ACLResourcePatternTypeLiteral)
	prefixed = int8(kmsg.ACLResourcePatternTypePrefixed)
	deny     = int8(kmsg.ACLPermissionTypeDeny)
	allow    = int8(kmsg.ACLPermissionTypeAllow)
)

// reported are the operations of the authorized-operations fields.
var reported = [...][]Operation{
	Topic:   {Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs},
	Group:   {Read, Delete, Describe, DescribeConfigs, AlterConfigs},
	Cluster: {Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite},
}
