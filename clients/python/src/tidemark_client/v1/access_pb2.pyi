import datetime

from google.protobuf import timestamp_pb2 as _timestamp_pb2
from tidemark_client.v1 import subscriptions_pb2 as _subscriptions_pb2
from tidemark_client.v1 import types_pb2 as _types_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Right(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    RIGHT_UNSPECIFIED: _ClassVar[Right]
    RIGHT_READ: _ClassVar[Right]
    RIGHT_APPEND: _ClassVar[Right]
    RIGHT_SUBSCRIBE: _ClassVar[Right]
    RIGHT_CONSUME: _ClassVar[Right]
    RIGHT_MANAGE: _ClassVar[Right]
    RIGHT_OBSERVE: _ClassVar[Right]
    RIGHT_OPERATE: _ClassVar[Right]
    RIGHT_BACKUP: _ClassVar[Right]
    RIGHT_ADMIN: _ClassVar[Right]

class AccessMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    ACCESS_MODE_UNSPECIFIED: _ClassVar[AccessMode]
    ACCESS_MODE_OPEN: _ClassVar[AccessMode]
    ACCESS_MODE_REPORTED: _ClassVar[AccessMode]
    ACCESS_MODE_ENFORCED: _ClassVar[AccessMode]

class AuditLevel(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    AUDIT_LEVEL_UNSPECIFIED: _ClassVar[AuditLevel]
    AUDIT_LEVEL_CATALOG: _ClassVar[AuditLevel]
    AUDIT_LEVEL_CHANGES: _ClassVar[AuditLevel]
    AUDIT_LEVEL_USE: _ClassVar[AuditLevel]
RIGHT_UNSPECIFIED: Right
RIGHT_READ: Right
RIGHT_APPEND: Right
RIGHT_SUBSCRIBE: Right
RIGHT_CONSUME: Right
RIGHT_MANAGE: Right
RIGHT_OBSERVE: Right
RIGHT_OPERATE: Right
RIGHT_BACKUP: Right
RIGHT_ADMIN: Right
ACCESS_MODE_UNSPECIFIED: AccessMode
ACCESS_MODE_OPEN: AccessMode
ACCESS_MODE_REPORTED: AccessMode
ACCESS_MODE_ENFORCED: AccessMode
AUDIT_LEVEL_UNSPECIFIED: AuditLevel
AUDIT_LEVEL_CATALOG: AuditLevel
AUDIT_LEVEL_CHANGES: AuditLevel
AUDIT_LEVEL_USE: AuditLevel

class Grant(_message.Message):
    __slots__ = ("rights", "boundary", "names")
    RIGHTS_FIELD_NUMBER: _ClassVar[int]
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    rights: _containers.RepeatedScalarFieldContainer[Right]
    boundary: str
    names: str
    def __init__(self, rights: _Optional[_Iterable[_Union[Right, str]]] = ..., boundary: _Optional[str] = ..., names: _Optional[str] = ...) -> None: ...

class User(_message.Message):
    __slots__ = ("name", "description", "roles", "grants", "identities", "disabled", "has_password", "changed_at")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    ROLES_FIELD_NUMBER: _ClassVar[int]
    GRANTS_FIELD_NUMBER: _ClassVar[int]
    IDENTITIES_FIELD_NUMBER: _ClassVar[int]
    DISABLED_FIELD_NUMBER: _ClassVar[int]
    HAS_PASSWORD_FIELD_NUMBER: _ClassVar[int]
    CHANGED_AT_FIELD_NUMBER: _ClassVar[int]
    name: str
    description: str
    roles: _containers.RepeatedScalarFieldContainer[str]
    grants: _containers.RepeatedCompositeFieldContainer[Grant]
    identities: _containers.RepeatedScalarFieldContainer[str]
    disabled: bool
    has_password: bool
    changed_at: _types_pb2.Position
    def __init__(self, name: _Optional[str] = ..., description: _Optional[str] = ..., roles: _Optional[_Iterable[str]] = ..., grants: _Optional[_Iterable[_Union[Grant, _Mapping]]] = ..., identities: _Optional[_Iterable[str]] = ..., disabled: _Optional[bool] = ..., has_password: _Optional[bool] = ..., changed_at: _Optional[_Union[_types_pb2.Position, _Mapping]] = ...) -> None: ...

class AccessRole(_message.Message):
    __slots__ = ("name", "description", "grants", "claims", "changed_at")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    GRANTS_FIELD_NUMBER: _ClassVar[int]
    CLAIMS_FIELD_NUMBER: _ClassVar[int]
    CHANGED_AT_FIELD_NUMBER: _ClassVar[int]
    name: str
    description: str
    grants: _containers.RepeatedCompositeFieldContainer[Grant]
    claims: _containers.RepeatedScalarFieldContainer[str]
    changed_at: _types_pb2.Position
    def __init__(self, name: _Optional[str] = ..., description: _Optional[str] = ..., grants: _Optional[_Iterable[_Union[Grant, _Mapping]]] = ..., claims: _Optional[_Iterable[str]] = ..., changed_at: _Optional[_Union[_types_pb2.Position, _Mapping]] = ...) -> None: ...

class Token(_message.Message):
    __slots__ = ("id", "user", "description", "grants", "issued_at", "expires_at", "session")
    ID_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    GRANTS_FIELD_NUMBER: _ClassVar[int]
    ISSUED_AT_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    SESSION_FIELD_NUMBER: _ClassVar[int]
    id: int
    user: str
    description: str
    grants: _containers.RepeatedCompositeFieldContainer[Grant]
    issued_at: _timestamp_pb2.Timestamp
    expires_at: _timestamp_pb2.Timestamp
    session: bool
    def __init__(self, id: _Optional[int] = ..., user: _Optional[str] = ..., description: _Optional[str] = ..., grants: _Optional[_Iterable[_Union[Grant, _Mapping]]] = ..., issued_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., expires_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., session: _Optional[bool] = ...) -> None: ...

class LogInRequest(_message.Message):
    __slots__ = ("user", "password")
    USER_FIELD_NUMBER: _ClassVar[int]
    PASSWORD_FIELD_NUMBER: _ClassVar[int]
    user: str
    password: str
    def __init__(self, user: _Optional[str] = ..., password: _Optional[str] = ...) -> None: ...

class LogInResponse(_message.Message):
    __slots__ = ("secret", "token")
    SECRET_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    secret: str
    token: Token
    def __init__(self, secret: _Optional[str] = ..., token: _Optional[_Union[Token, _Mapping]] = ...) -> None: ...

class GetCallerRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetCallerResponse(_message.Message):
    __slots__ = ("name", "shown", "grants", "mode")
    NAME_FIELD_NUMBER: _ClassVar[int]
    SHOWN_FIELD_NUMBER: _ClassVar[int]
    GRANTS_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    name: str
    shown: str
    grants: _containers.RepeatedCompositeFieldContainer[Grant]
    mode: AccessMode
    def __init__(self, name: _Optional[str] = ..., shown: _Optional[str] = ..., grants: _Optional[_Iterable[_Union[Grant, _Mapping]]] = ..., mode: _Optional[_Union[AccessMode, str]] = ...) -> None: ...

class PutUserRequest(_message.Message):
    __slots__ = ("user",)
    USER_FIELD_NUMBER: _ClassVar[int]
    user: User
    def __init__(self, user: _Optional[_Union[User, _Mapping]] = ...) -> None: ...

class PutUserResponse(_message.Message):
    __slots__ = ("user",)
    USER_FIELD_NUMBER: _ClassVar[int]
    user: User
    def __init__(self, user: _Optional[_Union[User, _Mapping]] = ...) -> None: ...

class DeleteUserRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class DeleteUserResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListUsersRequest(_message.Message):
    __slots__ = ("from_name", "count")
    FROM_NAME_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    from_name: str
    count: int
    def __init__(self, from_name: _Optional[str] = ..., count: _Optional[int] = ...) -> None: ...

class ListUsersResponse(_message.Message):
    __slots__ = ("users", "next_name")
    USERS_FIELD_NUMBER: _ClassVar[int]
    NEXT_NAME_FIELD_NUMBER: _ClassVar[int]
    users: _containers.RepeatedCompositeFieldContainer[User]
    next_name: str
    def __init__(self, users: _Optional[_Iterable[_Union[User, _Mapping]]] = ..., next_name: _Optional[str] = ...) -> None: ...

class SetPasswordRequest(_message.Message):
    __slots__ = ("user", "password", "old_password")
    USER_FIELD_NUMBER: _ClassVar[int]
    PASSWORD_FIELD_NUMBER: _ClassVar[int]
    OLD_PASSWORD_FIELD_NUMBER: _ClassVar[int]
    user: str
    password: str
    old_password: str
    def __init__(self, user: _Optional[str] = ..., password: _Optional[str] = ..., old_password: _Optional[str] = ...) -> None: ...

class SetPasswordResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class PutRoleRequest(_message.Message):
    __slots__ = ("role",)
    ROLE_FIELD_NUMBER: _ClassVar[int]
    role: AccessRole
    def __init__(self, role: _Optional[_Union[AccessRole, _Mapping]] = ...) -> None: ...

class PutRoleResponse(_message.Message):
    __slots__ = ("role",)
    ROLE_FIELD_NUMBER: _ClassVar[int]
    role: AccessRole
    def __init__(self, role: _Optional[_Union[AccessRole, _Mapping]] = ...) -> None: ...

class DeleteRoleRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class DeleteRoleResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListRolesRequest(_message.Message):
    __slots__ = ("from_name", "count")
    FROM_NAME_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    from_name: str
    count: int
    def __init__(self, from_name: _Optional[str] = ..., count: _Optional[int] = ...) -> None: ...

class ListRolesResponse(_message.Message):
    __slots__ = ("roles", "next_name")
    ROLES_FIELD_NUMBER: _ClassVar[int]
    NEXT_NAME_FIELD_NUMBER: _ClassVar[int]
    roles: _containers.RepeatedCompositeFieldContainer[AccessRole]
    next_name: str
    def __init__(self, roles: _Optional[_Iterable[_Union[AccessRole, _Mapping]]] = ..., next_name: _Optional[str] = ...) -> None: ...

class IssueTokenRequest(_message.Message):
    __slots__ = ("user", "description", "grants", "lifetime_ms")
    USER_FIELD_NUMBER: _ClassVar[int]
    DESCRIPTION_FIELD_NUMBER: _ClassVar[int]
    GRANTS_FIELD_NUMBER: _ClassVar[int]
    LIFETIME_MS_FIELD_NUMBER: _ClassVar[int]
    user: str
    description: str
    grants: _containers.RepeatedCompositeFieldContainer[Grant]
    lifetime_ms: int
    def __init__(self, user: _Optional[str] = ..., description: _Optional[str] = ..., grants: _Optional[_Iterable[_Union[Grant, _Mapping]]] = ..., lifetime_ms: _Optional[int] = ...) -> None: ...

class IssueTokenResponse(_message.Message):
    __slots__ = ("secret", "token")
    SECRET_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    secret: str
    token: Token
    def __init__(self, secret: _Optional[str] = ..., token: _Optional[_Union[Token, _Mapping]] = ...) -> None: ...

class RevokeTokenRequest(_message.Message):
    __slots__ = ("id",)
    ID_FIELD_NUMBER: _ClassVar[int]
    id: int
    def __init__(self, id: _Optional[int] = ...) -> None: ...

class RevokeTokenResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListTokensRequest(_message.Message):
    __slots__ = ("user",)
    USER_FIELD_NUMBER: _ClassVar[int]
    user: str
    def __init__(self, user: _Optional[str] = ...) -> None: ...

class ListTokensResponse(_message.Message):
    __slots__ = ("tokens",)
    TOKENS_FIELD_NUMBER: _ClassVar[int]
    tokens: _containers.RepeatedCompositeFieldContainer[Token]
    def __init__(self, tokens: _Optional[_Iterable[_Union[Token, _Mapping]]] = ...) -> None: ...

class GetAccessRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetAccessResponse(_message.Message):
    __slots__ = ("mode", "audit", "nodes")
    MODE_FIELD_NUMBER: _ClassVar[int]
    AUDIT_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    mode: AccessMode
    audit: AuditLevel
    nodes: _containers.RepeatedCompositeFieldContainer[NodeAccess]
    def __init__(self, mode: _Optional[_Union[AccessMode, str]] = ..., audit: _Optional[_Union[AuditLevel, str]] = ..., nodes: _Optional[_Iterable[_Union[NodeAccess, _Mapping]]] = ...) -> None: ...

class NodeAccess(_message.Message):
    __slots__ = ("node_id", "enforces", "clients_in_clear", "members_in_clear", "clients_encrypted", "members_encrypted")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    ENFORCES_FIELD_NUMBER: _ClassVar[int]
    CLIENTS_IN_CLEAR_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_IN_CLEAR_FIELD_NUMBER: _ClassVar[int]
    CLIENTS_ENCRYPTED_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_ENCRYPTED_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    enforces: bool
    clients_in_clear: bool
    members_in_clear: bool
    clients_encrypted: bool
    members_encrypted: bool
    def __init__(self, node_id: _Optional[int] = ..., enforces: _Optional[bool] = ..., clients_in_clear: _Optional[bool] = ..., members_in_clear: _Optional[bool] = ..., clients_encrypted: _Optional[bool] = ..., members_encrypted: _Optional[bool] = ...) -> None: ...

class SetAccessRequest(_message.Message):
    __slots__ = ("mode", "audit")
    MODE_FIELD_NUMBER: _ClassVar[int]
    AUDIT_FIELD_NUMBER: _ClassVar[int]
    mode: AccessMode
    audit: AuditLevel
    def __init__(self, mode: _Optional[_Union[AccessMode, str]] = ..., audit: _Optional[_Union[AuditLevel, str]] = ...) -> None: ...

class SetAccessResponse(_message.Message):
    __slots__ = ("mode", "audit")
    MODE_FIELD_NUMBER: _ClassVar[int]
    AUDIT_FIELD_NUMBER: _ClassVar[int]
    mode: AccessMode
    audit: AuditLevel
    def __init__(self, mode: _Optional[_Union[AccessMode, str]] = ..., audit: _Optional[_Union[AuditLevel, str]] = ...) -> None: ...

class ListRefusalsRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListRefusalsResponse(_message.Message):
    __slots__ = ("refusals", "unanswered")
    REFUSALS_FIELD_NUMBER: _ClassVar[int]
    UNANSWERED_FIELD_NUMBER: _ClassVar[int]
    refusals: _containers.RepeatedCompositeFieldContainer[Refusal]
    unanswered: _containers.RepeatedCompositeFieldContainer[_subscriptions_pb2.UnansweredNode]
    def __init__(self, refusals: _Optional[_Iterable[_Union[Refusal, _Mapping]]] = ..., unanswered: _Optional[_Iterable[_Union[_subscriptions_pb2.UnansweredNode, _Mapping]]] = ...) -> None: ...

class Refusal(_message.Message):
    __slots__ = ("node_id", "rpc", "boundary", "caller", "host", "why", "count", "last_at", "let_through")
    NODE_ID_FIELD_NUMBER: _ClassVar[int]
    RPC_FIELD_NUMBER: _ClassVar[int]
    BOUNDARY_FIELD_NUMBER: _ClassVar[int]
    CALLER_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    LAST_AT_FIELD_NUMBER: _ClassVar[int]
    LET_THROUGH_FIELD_NUMBER: _ClassVar[int]
    node_id: int
    rpc: str
    boundary: str
    caller: str
    host: str
    why: str
    count: int
    last_at: _timestamp_pb2.Timestamp
    let_through: bool
    def __init__(self, node_id: _Optional[int] = ..., rpc: _Optional[str] = ..., boundary: _Optional[str] = ..., caller: _Optional[str] = ..., host: _Optional[str] = ..., why: _Optional[str] = ..., count: _Optional[int] = ..., last_at: _Optional[_Union[datetime.datetime, _timestamp_pb2.Timestamp, _Mapping]] = ..., let_through: _Optional[bool] = ...) -> None: ...
