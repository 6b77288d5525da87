class Branch < ActiveRecord::Base
end
