class NotFoundError(Exception):
    pass


class StreamIsDeletedError(Exception):
    pass
