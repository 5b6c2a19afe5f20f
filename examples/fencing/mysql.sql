-- The tables and the check of docs/guides/fencing.md, for MySQL and MariaDB.

-- Once for each database
CREATE TABLE fence (
  semaphore varbinary(1024),
  slot      bigint,
  token     bigint NOT NULL,
  PRIMARY KEY (semaphore, slot)
) ENGINE = InnoDB;

DELIMITER //
CREATE PROCEDURE check_token(name varbinary(1024), my_slot bigint, my_token bigint)
BEGIN
  DECLARE highest bigint;

  -- After an error, reject the caller's writes until it ends the transaction.
  DECLARE EXIT HANDLER FOR SQLEXCEPTION
  BEGIN
    ROLLBACK;
    START TRANSACTION READ ONLY;
    RESIGNAL;
  END;

  SELECT token INTO highest FROM fence WHERE semaphore = name AND slot = my_slot FOR UPDATE;
  IF (highest <= my_token) IS NOT TRUE THEN
    SIGNAL SQLSTATE 'SEM01' SET MESSAGE_TEXT = 'stale fencing token, or no row for its slot';
  END IF;
  UPDATE fence SET token = my_token WHERE semaphore = name AND slot = my_slot;
END //
DELIMITER ;

-- Once for each semaphore
INSERT INTO fence (semaphore, slot, token) VALUES ('report', 0, 0), ('report', 1, 0), ('report', 2, 0);

CREATE TABLE report (slot bigint PRIMARY KEY, items json NOT NULL) ENGINE = InnoDB;
INSERT INTO report (slot, items) VALUES (0, '[]'), (1, '[]'), (2, '[]');
